apiVersion: v2
name: levada
description: A replicated message broker compatible with Amazon SQS, SNS and Kinesis, deployed as a StatefulSet.
type: application
# The chart version. appVersion is the Levada version and the default image tag.
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [sqs, queue, broker, raft]
annotations:
  licenses: Apache-2.0

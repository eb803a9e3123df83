// Sends the result of a custom resource request to CloudFormation.
"use strict";

exports.SUCCESS = "SUCCESS";
exports.FAILED = "FAILED";

/**
 * Uploads the response and completes the invocation. As on AWS, a failed upload is logged and not thrown.
 * @param {{StackId: string, RequestId: string, LogicalResourceId: string, ResponseURL: string}} event
 * @param {{logStreamName: string, done?: () => void}} context
 * @param {string} status
 * @param {object} [data]
 * @param {string} [physicalResourceId]
 * @param {boolean} [noEcho]
 */
exports.send = async (event, context, status, data, physicalResourceId, noEcho) => {
  const { StackId, RequestId, LogicalResourceId, ResponseURL } = event;
  const body = JSON.stringify({
    StackId,
    RequestId,
    LogicalResourceId,
    Status: status,
    Reason: `See the details in CloudWatch Log Stream: ${context.logStreamName}`,
    PhysicalResourceId: physicalResourceId || context.logStreamName,
    NoEcho: Boolean(noEcho),
    Data: data,
  });
  try {
    const response = await fetch(ResponseURL, { method: "PUT", body });
    const text = await response.text();
    if (!response.ok) throw new Error(`status ${response.status}: ${text}`);
  } catch (error) {
    const cause = error instanceof Error ? error.cause : undefined;
    console.error(`Failed to send the response to CloudFormation: ${cause ?? error}`);
  }
  context.done?.();
};

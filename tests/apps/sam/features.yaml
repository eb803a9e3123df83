# Uses every part of the transform. A test compares the result with the output of AWS's translator.
Transform: AWS::Serverless-2016-10-31
Parameters:
  Stage: {Type: String, Default: live}
Conditions:
  IsLive: !Equals [!Ref Stage, live]
Globals:
  Function:
    Runtime: python3.15
    Handler: index.handler
    Timeout: 5
    Environment: {Variables: {STAGE: !Ref Stage, LEVEL: info}}
    Tags: {team: café}
    Layers: [!Ref Shared]
Resources:
  Queue: {Type: AWS::SQS::Queue}
  Failures: {Type: AWS::SQS::Queue}
  Topic: {Type: AWS::SNS::Topic}
  Bucket: {Type: AWS::S3::Bucket}
  Group: {Type: AWS::Logs::LogGroup}
  Stream: {Type: AWS::Kinesis::Stream, Properties: {ShardCount: 1}}
  Table: {Type: AWS::Serverless::SimpleTable}
  Counters:
    Type: AWS::Serverless::SimpleTable
    Properties:
      PrimaryKey: {Name: number, Type: Number}
      ProvisionedThroughput: {ReadCapacityUnits: 1, WriteCapacityUnits: 1}
      Tags: {team: shop}
  Shared:
    Type: AWS::Serverless::LayerVersion
    Properties:
      ContentUri: s3://sam-features/code.zip
      Description: Für alle
      CompatibleRuntimes: [python3.15]
  Consumer:
    Type: AWS::Serverless::Function
    DependsOn: Table
    Metadata: {owner: shop}
    Properties:
      CodeUri: s3://sam-features/code.zip
      Environment: {Variables: {LEVEL: debug}}
      AutoPublishAlias: !Ref Stage
      Tracing: Active
      FunctionUrlConfig: {AuthType: NONE}
      DeadLetterQueue: {Type: SQS, TargetArn: !GetAtt Failures.Arn}
      EventInvokeConfig:
        MaximumRetryAttempts: 1
        DestinationConfig:
          OnSuccess: {Type: SNS}
          OnFailure: {Type: SQS, Destination: !GetAtt Failures.Arn}
      Policies:
        - AWSLambdaRole
        - SQSSendMessagePolicy: {QueueName: !GetAtt Queue.QueueName}
        - !If [IsLive, DynamoDBReadPolicy: {TableName: !Ref Table}, !Ref AWS::NoValue]
        - Statement: [{Effect: Allow, Action: "sns:ListTopics", Resource: "*"}]
      Events:
        Messages:
          Type: SQS
          Properties: {Queue: !GetAtt Queue.Arn, BatchSize: 5, FunctionResponseTypes: [ReportBatchItemFailures]}
        Records:
          Type: Kinesis
          Properties:
            Stream: !GetAtt Stream.Arn
            StartingPosition: LATEST
            DestinationConfig: {OnFailure: {Type: SQS, Destination: !GetAtt Failures.Arn}}
        Notices:
          Type: SNS
          Properties: {Topic: !Ref Topic, FilterPolicy: {kind: [order]}}
        Buffered:
          Type: SNS
          Properties: {Topic: !Ref Topic, SqsSubscription: true}
        Orders:
          Type: EventBridgeRule
          Properties:
            Pattern: {source: [shop]}
            InputPath: $.detail
            RetryPolicy: {MaximumRetryAttempts: 3}
            DeadLetterConfig: {Type: SQS}
        Nightly:
          Type: Schedule
          Properties: {Schedule: "cron(0 2 * * ? *)", Enabled: false, Input: "{}"}
        Errors:
          Type: CloudWatchLogs
          Properties: {LogGroupName: !Ref Group, FilterPattern: ERROR}
  Uploads:
    Type: AWS::Serverless::Function
    Condition: IsLive
    Connectors:
      Storage:
        Properties: {Destination: {Id: Table}, Permissions: [Read, Write]}
    Properties:
      InlineCode: "def handler(event, context): pass"
      Events:
        Created:
          Type: S3
          Properties:
            Bucket: !Ref Bucket
            Events: "s3:ObjectCreated:*"
            Filter: {S3Key: {Rules: [{Name: suffix, Value: .txt}]}}
  Fanout:
    Type: AWS::Serverless::Connector
    Properties:
      Source: {Id: Topic}
      Destination: [{Id: Queue}, {Id: Consumer}]
      Permissions: [Write]
Outputs:
  Alias: {Value: !Ref Consumer.Alias}
  Version: {Value: !GetAtt Consumer.Version.Version}
  Layer: {Value: !Sub "${Shared} ${Consumer.Version} ${!Shared}"}
  Destination: {Value: !Ref Consumer.DestinationTopic}

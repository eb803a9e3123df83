service: shop
provider:
  name: aws
  runtime: nodejs20.x
package:
  excludeDevDependencies: false
  patterns: ["!**", orders.js]
functions:
  orders:
    handler: orders.handler
    events:
      - sqs: {arn: !GetAtt Orders.Arn}
resources:
  Resources:
    Orders:
      Type: AWS::SQS::Queue
      Properties: {QueueName: orders}

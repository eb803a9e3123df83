Transform: AWS::Serverless-2016-10-31
Description: An order travels from an event bus through a queue to a function, which sends an invoice.

Globals:
  Function:
    Runtime: python3.15
    Timeout: 20

Resources:
  Bus:
    Type: AWS::Events::EventBus
    Properties:
      Name: shop
  Orders:
    Type: AWS::SQS::Queue
  Invoices:
    Type: AWS::SQS::Queue
  OrderPlaced:
    Type: AWS::Events::Rule
    Connectors:
      ToOrders:
        Properties:
          Destination: {Id: Orders}
          Permissions: [Write]
    Properties:
      EventBusName: !Ref Bus
      EventPattern:
        detail-type: [Order placed]
      Targets:
        - Id: orders
          Arn: !GetAtt Orders.Arn
          InputPath: $.detail
  Billing:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: billing/
      Handler: billing.handler
      AutoPublishAlias: live
      Environment:
        Variables:
          INVOICES_URL: !Ref Invoices
      Policies:
        - SQSSendMessagePolicy:
            QueueName: !GetAtt Invoices.QueueName
      Events:
        Order:
          Type: SQS
          Properties:
            Queue: !GetAtt Orders.Arn
  InvoicesUrl:
    Type: AWS::SSM::Parameter
    Properties:
      Name: /shop/invoices
      Type: String
      Value: !Ref Invoices

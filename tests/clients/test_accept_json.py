"""Query protocol responses in JSON, which boto 2 requests. tests/apps/boto2 runs that client."""

from support.raw import exchange, request


def test_whoever_accepts_json_gets_it(endpoint, sqs, queue):
    def ask(target):
        headers = {"Host": endpoint.removeprefix("http://"), "Accept": "application/json, text/plain, */*"}
        answer = exchange(endpoint, request("GET", target, headers))
        assert answer.headers["content-type"] == "application/json"
        return answer.json()

    path = "/" + queue.split("/", 3)[3]
    assert ask(f"{path}?Action=ReceiveMessage")["ReceiveMessageResponse"]["ReceiveMessageResult"] == {"messages": None}
    sqs.send_message(QueueUrl=queue, MessageBody="one")
    got = ask(f"{path}?Action=ReceiveMessage&WaitTimeSeconds=5")["ReceiveMessageResponse"]["ReceiveMessageResult"]
    assert [message["Body"] for message in got["messages"]] == ["one"]
    asked = ask(f"{path}?Action=GetQueueAttributes&AttributeName=QueueArn")["GetQueueAttributesResponse"]
    attributes = asked["GetQueueAttributesResult"]["Attributes"]
    assert [one["Name"] for one in attributes] == ["QueueArn"]
    assert queue in ask("/?Action=ListQueues")["ListQueuesResponse"]["ListQueuesResult"]["queueUrls"]
    refused = ask("/?Action=GetQueueUrl&QueueName=none-such")
    assert refused["Error"]["Code"] == "AWS.SimpleQueueService.NonExistentQueue"

"""The region in ARNs."""

from tests.harness.run import Run
from tests.harness.s3 import AccessKey
from tests.tables.client import dynamo


def test_an_arn_has_a_region_in_the_form_of_aws(run: Run) -> None:
    """Amazon's libraries refuse any other. Without authentication, the signature need not match its region."""
    with run.cluster(ports=("dynamodb",), size=1) as cluster:
        client, body = dynamo(cluster, key=AccessKey("any", "any")), b'{"TableName": "orders"}'
        client.create("orders", "id:S")
        for signed, shown in (("eu-west-1", "eu-west-1"), ("us-gov-east-1", "us-gov-east-1"), ("synod", "us-east-1")):
            headers = client.headers("DescribeTable", body)
            headers["authorization"] = headers["authorization"].replace("us-east-1", signed)
            assert client.send(headers, body)["Table"]["TableArn"].split(":")[3] == shown

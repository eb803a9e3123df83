"""Objects, lists and multipart uploads in built-in buckets."""

import base64
import hashlib
import io
import random
import socket
import time
import urllib.parse
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
import urllib3
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import boto
from support.aws import eventually, refused
from support.buckets import MIB, keys, metric, new_bucket, read, send
from support.limited import limited_node
from support.nodes import Cluster
from support.quotas import Tenant, throttled

DATA = random.Random(0).randbytes(5 * MIB + 7)


@pytest.fixture
def s3(endpoint):
    return boto.client("s3", endpoint)


@pytest.fixture
def bucket(s3):
    return new_bucket(s3)


def crc32(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


def test_stored_headers_may_contain_utf8(s3, bucket):
    disposition = 'attachment; filename="Köln.txt"'
    s3.put_object(Bucket=bucket, Key="k", ContentDisposition=disposition)
    assert s3.head_object(Bucket=bucket, Key="k")["ContentDisposition"].encode("latin-1").decode() == disposition


def test_objects_of_any_size_keep_their_data_and_headers(s3, bucket):
    headers = {"ContentType": "text/csv", "ContentEncoding": "gzip", "CacheControl": "no-store", "Metadata": {"a": "b  c"}}
    for size in (0, 1, MIB, 2 * MIB + 1):
        data = DATA[:size]
        assert s3.put_object(Bucket=bucket, Key="k", Body=data, **headers)["ETag"] == f'"{hashlib.md5(data).hexdigest()}"'
        s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
        s3.delete_object(Bucket=bucket, Key="k")
        head = s3.head_object(Bucket=bucket, Key="copy", ChecksumMode="ENABLED")
        assert head | headers | {"ContentLength": size, "ChecksumCRC32": crc32(data)} == head
        assert read(s3, bucket, "copy") == data
    assert read(s3, bucket, "copy", Range=f"bytes={MIB - 2}-{MIB + 1}") == data[MIB - 2 : MIB + 2]
    assert read(s3, bucket, "copy", Range="bytes=-3") == data[-3:]
    with refused("InvalidRange", status=416):
        read(s3, bucket, "copy", Range=f"bytes={size}-")
    with refused("NoSuchKey", status=404):
        read(s3, bucket, "k")


def test_unusual_keys_are_listed_and_deleted_exactly(s3, bucket):
    names = sorted([" ", " a ", "a", "a+b c", "a//b", "/a", "a/../b", "é/日本", "<&>\"'", "100%", "a\r\nb", "?x#", "k" * 1024])
    for name in names:
        s3.put_object(Bucket=bucket, Key=name, Body=name.encode())
    assert keys(s3, bucket) == names
    assert [read(s3, bucket, name).decode() for name in names] == names
    with refused("BucketNotEmpty", status=409):
        s3.delete_bucket(Bucket=bucket)
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": name} for name in names if name != "a"]})
    assert keys(s3, bucket) == ["a"]


def test_lists_are_paginated(s3, bucket):
    for key in ("d/a", "d/b/1", "d/b/2", "d/c", "d/d/1", "e"):
        s3.put_object(Bucket=bucket, Key=key)
        s3.create_multipart_upload(Bucket=bucket, Key=key)
    actions = {"objects": "Contents", "objects_v2": "Contents", "object_versions": "Versions", "multipart_uploads": "Uploads"}
    for action, member in actions.items():
        pages = s3.get_paginator(f"list_{action}").paginate(Bucket=bucket, Prefix="d/", Delimiter="/", PaginationConfig={"PageSize": 1})
        assert list(pages.search(f"{member}[].Key || CommonPrefixes[].Prefix")) == ["d/a", "d/b/", "d/c", "d/d/"], action


def test_conditions(s3, bucket):
    at = {"Bucket": bucket, "Key": "k"}
    etag = s3.put_object(**at, Body=b"1", IfNoneMatch="*")["ETag"]
    for condition in ({"IfNoneMatch": etag}, {"IfModifiedSince": s3.head_object(**at)["LastModified"]}):
        with refused("304", status=304):
            s3.get_object(**at, **condition)
    with refused("PreconditionFailed", status=412):
        s3.put_object(**at, IfNoneMatch="*")
    s3.put_object(**at, Body=b"2", IfMatch=etag)
    for call in (s3.put_object, s3.get_object, s3.delete_object):
        with refused("PreconditionFailed", status=412):
            call(**at, IfMatch=etag)


@pytest.mark.parametrize("kind", ["COMPOSITE", "FULL_OBJECT"])
def test_multipart_upload(s3, bucket, kind):
    at = {"Bucket": bucket, "Key": "k"}
    s3.put_object(**at, Body=b"0123456789")
    at["UploadId"] = s3.create_multipart_upload(**at, ChecksumAlgorithm="CRC32", ChecksumType=kind)["UploadId"]
    for number, body in ((1, b"replaced"), (1, DATA), (2, b"unused")):
        s3.upload_part(**at, PartNumber=number, Body=body)
    s3.upload_part_copy(**at, PartNumber=10, CopySource=f"{bucket}/k", CopySourceRange="bytes=2-4")
    pages = s3.get_paginator("list_parts").paginate(**at, PaginationConfig={"PageSize": 2})
    first, unused, last = pages.search("Parts[].{PartNumber: PartNumber, ETag: ETag, ChecksumCRC32: ChecksumCRC32}")
    invalid = {"EntityTooSmall": [unused, last], "InvalidPartOrder": [last, first], "InvalidPart": [first | {"ETag": "0"}], "MalformedXML": []}
    for code, parts in invalid.items():
        with refused(code):
            s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})
    composite = crc32(b"".join(base64.b64decode(crc32(part)) for part in (DATA, b"234"))) + "-2"
    for _attempt in range(2):
        done = s3.complete_multipart_upload(**at, MultipartUpload={"Parts": [first, last]})
        assert done["ChecksumCRC32"] == (composite if kind == "COMPOSITE" else crc32(DATA + b"234"))
    assert done["ETag"] == f'"{hashlib.md5(hashlib.md5(DATA).digest() + hashlib.md5(b"234").digest()).hexdigest()}-2"'
    with refused("NoSuchUpload", status=404):
        s3.abort_multipart_upload(**at)
    assert read(s3, bucket, "k") == DATA + b"234"
    assert read(s3, bucket, "k", PartNumber=2) == b"234"


def test_corrupt_uploads_store_nothing(s3, bucket, endpoint):
    for digest in ({"ChecksumCRC32": crc32(b"other")}, {"ContentMD5": base64.b64encode(bytes(16)).decode()}):
        with refused("BadDigest"):
            s3.put_object(Bucket=bucket, Key="k", Body=b"abc", **digest)
    url = f"{endpoint}/{bucket}/k"
    assert b"XAmzContentSHA256Mismatch" in send("PUT", url, body="abc", headers={"x-amz-content-sha256": "0" * 64}).data
    headers = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": "x-amz-checksum-crc32", "content-encoding": "aws-chunked"}
    body = f"3\r\nabc\r\n0\r\nx-amz-checksum-crc32:{crc32(b'abc')}\r\n\r\n"
    for damaged in (body[:8], body[:11], body.replace("abc", "abd")):
        assert send("PUT", url, body=damaged, headers=headers).status == 400
    assert keys(s3, bucket) == []
    assert send("PUT", url, body=body, headers=headers).status == 200
    assert send("GET", url).data == b"abc"


def test_readers_see_whole_versions_during_overwrites(s3, bucket):
    def overwrite_and_read(number):
        s3.put_object(Bucket=bucket, Key="k", Body=bytes([number]) * (number % 2 * MIB + 9))
        data = read(s3, bucket, "k")
        return data == data[:1] * (data[0] % 2 * MIB + 9)

    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(overwrite_and_read, range(24)))


def test_an_uploaded_page_is_sandboxed_and_cannot_replace_the_console(s3, endpoint):
    s3.create_bucket(Bucket="console")
    at = {"Bucket": "console", "Key": "queues"}
    s3.put_object(**at, Body=b"<script>uploaded</script>", ContentType="text/html")
    page = send("GET", s3.generate_presigned_url("get_object", at))
    assert b"uploaded" in page.data and page.headers["Content-Security-Policy"].startswith("sandbox; default-src 'none'")
    assert b"uploaded" not in send("GET", f"{endpoint}/console/queues").data
    assert send("PUT", s3.generate_presigned_url("put_object", at), headers={"Origin": "https://other.example"}).status == 403


def test_the_total_is_limited_and_space_is_released():
    with Cluster(1, extra_config='[s3]\nmax_bytes = "6MiB"\n', partitions=3) as cluster:
        [node] = cluster.nodes
        s3 = boto.client("s3", node.endpoint)
        first, second = ({"Bucket": new_bucket(s3), "Key": "k"} for _ in range(2))
        s3.put_object(**first, Body=DATA)
        with refused("StorageFull", "s3.max_bytes", 507):
            s3.put_object(**second, Body=DATA)
        s3.put_object(**first, Body=b"smaller")
        second["UploadId"] = s3.create_multipart_upload(**second)["UploadId"]
        s3.upload_part(**second, PartNumber=1, Body=DATA)
        s3.abort_multipart_upload(**second)
        with socket.create_connection((node.host, node.http_port)) as upload:
            head = f"PUT /{first['Bucket']}/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(DATA)}\r\n\r\n"
            upload.sendall(head.encode() + DATA[: 3 * MIB])
            eventually(lambda: 2 * MIB < metric(node, "s3_stored_bytes") < 4 * MIB)
        eventually(lambda: metric(node, "s3_stored_bytes") < MIB, every_s=0.3)
        assert read(s3, first["Bucket"], "k") == b"smaller"

        tenant = Tenant(node)
        tenant.limit(stored_bytes=MIB)
        s3 = tenant("s3")
        at = {"Bucket": new_bucket(s3), "Body": DATA[: MIB // 2]}
        assert any(throttled(s3.put_object, **at, Key=str(number)) for number in range(10))


def block_bytes(node):
    total = 0
    for path in (node.data_dir / "blocks").iterdir():
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


@pytest.mark.slow
def test_a_large_object_is_streamed_survives_deletion_for_its_reader_and_frees_the_disk():
    data = DATA * 80
    with limited_node(256) as node:
        s3 = boto.client("s3", node.endpoint)
        bucket = new_bucket(s3)
        s3.upload_fileobj(io.BytesIO(data), bucket, "k")
        body = s3.get_object(Bucket=bucket, Key="k")["Body"]
        s3.delete_object(Bucket=bucket, Key="k")
        assert block_bytes(node) > len(data) / 2
        # The download outlasts the 30 seconds for which deleted data is retained without a reader.
        crc = 0
        for chunk in body.iter_chunks(len(data) // 50):
            crc = zlib.crc32(chunk, crc)
            time.sleep(1)
        assert crc == zlib.crc32(data)
        eventually(lambda: block_bytes(node) < len(data) / 4, 240, 1)


def test_the_crc32_of_a_presigned_url_is_verified(s3, bucket, endpoint):
    url = f"{endpoint}/{bucket}/k?x-amz-checksum-crc32={urllib.parse.quote(crc32(b'right'))}"
    request = AWSRequest("PUT", url)
    S3SigV4QueryAuth(Credentials("test", "test"), "s3", "us-east-1").add_auth(request)
    assert [urllib3.request("PUT", request.url, body=body).status for body in (b"right", b"wrong")] == [200, 400]
    assert read(s3, bucket, "k") == b"right"


def test_a_multipart_upload_must_be_completed_with_its_checksum_type(s3, bucket):
    upload = {"Bucket": bucket, "Key": "k"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ChecksumAlgorithm="CRC32", ChecksumType="COMPOSITE")["UploadId"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"], "ChecksumCRC32": crc32(b"x")}]
    with refused("BadDigest"):
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, ChecksumType="FULL_OBJECT")
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, ChecksumType="COMPOSITE")

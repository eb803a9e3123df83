// Checksums, chunked uploads and presigned URLs of the AWS SDK for JavaScript v3 against built-in buckets.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { Readable } from "node:stream";
import { test } from "node:test";
import { GetObjectCommand, PutObjectCommand, S3 } from "@aws-sdk/client-s3";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const s3 = new S3({ endpoint: process.env.LEVADA_ENDPOINT, region: "us-east-1", forcePathStyle: true });
const object = { Bucket: randomUUID(), Key: "year=2026/a b+(é)" };
await s3.createBucket({ Bucket: object.Bucket });

test("a stream is uploaded with a trailing checksum", async () => {
  const data = randomBytes(1_200_000);
  for (const ChecksumAlgorithm of [undefined, "CRC32C", "SHA1", "SHA256"]) {
    const Body = Readable.from([data.subarray(0, 70_000), data.subarray(70_000)]);
    await s3.putObject({ ...object, Body, ContentLength: data.length, ChecksumAlgorithm });
    const response = await s3.getObject(object);
    assert.ok(response[`Checksum${ChecksumAlgorithm ?? "CRC32"}`]);
    assert.equal(response.ContentEncoding, undefined);
    assert.ok(data.equals(await response.Body.transformToByteArray()));
  }
});

test("presigned URLs upload and download", async () => {
  const upload = await getSignedUrl(s3, new PutObjectCommand({ ...object, Metadata: { camera: "front" } }));
  assert.equal((await fetch(upload, { method: "PUT", body: "photo" })).status, 200);
  const response = await fetch(await getSignedUrl(s3, new GetObjectCommand(object)));
  assert.equal(await response.text(), "photo");
  assert.equal(response.headers.get("x-amz-meta-camera"), "front");
});

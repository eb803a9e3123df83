package dev.levada.interop;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;

import java.net.URI;
import java.util.Random;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import software.amazon.awssdk.auth.credentials.EnvironmentVariableCredentialsProvider;
import software.amazon.awssdk.core.checksums.RequestChecksumCalculation;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3Client;

/** Over plain HTTP, the SDK signs each chunk of an upload and its trailing checksum. */
class S3Test {
  @Test
  void signedChunksWithAndWithoutTrailers() {
    for (var checksums : RequestChecksumCalculation.values()) {
      try (var s3 =
          S3Client.builder()
              .endpointOverride(URI.create(System.getenv("LEVADA_ENDPOINT")))
              .region(Region.US_EAST_1)
              .credentialsProvider(EnvironmentVariableCredentialsProvider.create())
              .requestChecksumCalculation(checksums)
              .forcePathStyle(true)
              .build()) {
        var bucket = UUID.randomUUID().toString();
        s3.createBucket(request -> request.bucket(bucket));
        for (int size : new int[] {0, 1, 1_200_000}) {
          var data = new byte[size];
          new Random(size).nextBytes(data);
          s3.putObject(request -> request.bucket(bucket).key("a b=c"), RequestBody.fromBytes(data));
          assertArrayEquals(data, s3.getObjectAsBytes(request -> request.bucket(bucket).key("a b=c")).asByteArray());
        }
      }
    }
  }
}

package scans;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3Client;

/** Large payloads are stored in a built-in bucket. */
class ScansTest {
  /** Three times what a message may hold. */
  private static final String LARGE = "page ".repeat(3 * 1024 * 1024 / 5);

  private S3Client store;
  private Scans scans;

  @BeforeEach
  void connect() {
    store =
        S3Client.builder()
            .endpointOverride(URI.create(System.getenv("LEVADA_ENDPOINT")))
            .region(Region.US_EAST_1)
            .credentialsProvider(StaticCredentialsProvider.create(AwsBasicCredentials.create("any", "any")))
            .forcePathStyle(true)
            .build();
    store.createBucket(bucket -> bucket.bucket("scans"));
    for (var object : store.listObjectsV2(objects -> objects.bucket("scans")).contents()) {
      store.deleteObject(request -> request.bucket("scans").key(object.key()));
    }
    scans = new Scans(URI.create(System.getenv("LEVADA_ENDPOINT")), store);
  }

  @Test
  void aLargePageGoesThroughTheBucket() {
    scans.send(LARGE);
    assertEquals(1, stored());
    assertEquals(LARGE, receive());
    assertEquals(0, stored());
  }

  @Test
  void aLargePageGoesThroughATopic() {
    scans.publish(LARGE);
    assertEquals(1, stored());
    assertEquals(LARGE, receive());
  }

  @Test
  void aSmallPageTravelsInTheMessage() {
    scans.send("a line");
    assertEquals(0, stored());
    assertEquals("a line", receive());
  }

  private String receive() {
    List<String> received = new ArrayList<>();
    scans.receive(received::add);
    assertEquals(1, received.size());
    return received.get(0);
  }

  private int stored() {
    return store.listObjectsV2(objects -> objects.bucket("scans")).keyCount();
  }
}

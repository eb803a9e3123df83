package taxis;

import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import java.util.function.Consumer;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.cloudwatch.CloudWatchAsyncClient;
import software.amazon.awssdk.services.dynamodb.DynamoDbAsyncClient;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.kinesis.common.ConfigsBuilder;
import software.amazon.kinesis.common.InitialPositionInStream;
import software.amazon.kinesis.common.InitialPositionInStreamExtended;
import software.amazon.kinesis.common.KinesisClientUtil;
import software.amazon.kinesis.coordinator.Scheduler;
import software.amazon.kinesis.exceptions.InvalidStateException;
import software.amazon.kinesis.exceptions.ShutdownException;
import software.amazon.kinesis.lifecycle.events.InitializationInput;
import software.amazon.kinesis.lifecycle.events.LeaseLostInput;
import software.amazon.kinesis.lifecycle.events.ProcessRecordsInput;
import software.amazon.kinesis.lifecycle.events.ShardEndedInput;
import software.amazon.kinesis.lifecycle.events.ShutdownRequestedInput;
import software.amazon.kinesis.processor.RecordProcessorCheckpointer;
import software.amazon.kinesis.processor.ShardRecordProcessor;
import software.amazon.kinesis.processor.SingleStreamTracker;

/**
 * Hears of all positions, by Amazon's client library (KCL). Several of these share the stream's shards by leases, which are in
 * tables of Levada's.
 */
public final class Dispatcher implements ShardRecordProcessor {
  private final Consumer<String> map;

  private Dispatcher(Consumer<String> map) {
    this.map = map;
  }

  /** Runs until it is told to shut down. */
  public static Scheduler on(URI levada, Consumer<String> map) {
    var region = Region.US_EAST_1;
    var credentials = StaticCredentialsProvider.create(AwsBasicCredentials.create("any", "any"));
    var kinesis =
        KinesisClientUtil.createKinesisAsyncClient(
            KinesisAsyncClient.builder().endpointOverride(levada).region(region).credentialsProvider(credentials));
    var leases =
        DynamoDbAsyncClient.builder().endpointOverride(levada).region(region).credentialsProvider(credentials).build();
    var metrics =
        CloudWatchAsyncClient.builder().endpointOverride(levada).region(region).credentialsProvider(credentials).build();

    var start = InitialPositionInStreamExtended.newInitialPosition(InitialPositionInStream.TRIM_HORIZON);
    var configs =
        new ConfigsBuilder(
            new SingleStreamTracker("positions", start),
            "dispatcher",
            kinesis,
            leases,
            metrics,
            UUID.randomUUID().toString(),
            () -> new Dispatcher(map));
    var leasing = configs.leaseManagementConfig();
    // KCL would otherwise probe the EC2 instance metadata address to select its CPU metric.
    leasing.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true);
    // A new application waits for up to 30 s, and then for this interval (60 s by default), before it reads.
    leasing.shardSyncIntervalMillis(5_000);
    return new Scheduler(
        configs.checkpointConfig(),
        configs.coordinatorConfig(),
        leasing,
        configs.lifecycleConfig(),
        configs.metricsConfig(),
        configs.processorConfig(),
        configs.retrievalConfig());
  }

  @Override
  public void initialize(InitializationInput shard) {}

  @Override
  public void processRecords(ProcessRecordsInput input) {
    input.records().forEach(record -> map.accept(StandardCharsets.UTF_8.decode(record.data()).toString()));
    checkpoint(input.checkpointer());
  }

  @Override
  public void leaseLost(LeaseLostInput input) {}

  @Override
  public void shardEnded(ShardEndedInput input) {
    checkpoint(input.checkpointer());
  }

  @Override
  public void shutdownRequested(ShutdownRequestedInput input) {
    checkpoint(input.checkpointer());
  }

  private static void checkpoint(RecordProcessorCheckpointer checkpointer) {
    try {
      checkpointer.checkpoint();
    } catch (ShutdownException e) {
      // Another has the lease now, and goes on from the last checkpoint.
    } catch (InvalidStateException e) {
      throw new IllegalStateException(e);
    }
  }
}

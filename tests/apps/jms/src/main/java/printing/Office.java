package printing;

import com.amazon.sqs.javamessaging.ProviderConfiguration;
import com.amazon.sqs.javamessaging.SQSConnection;
import com.amazon.sqs.javamessaging.SQSConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MessageListener;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.net.URI;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.sqs.SqsClient;

/** Sends jobs to the {@link Printer}, and listens for what became of them. */
public final class Office {
  private final Session session;
  private final Queue answers;

  public Office(SQSConnection connection, MessageListener listener) throws JMSException {
    session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    answers = session.createQueue("answers");
    session.createConsumer(answers).setMessageListener(listener);
  }

  public void print(Job job) throws JMSException {
    ObjectMessage message = session.createObjectMessage(job);
    message.setJMSReplyTo(answers);
    session.createProducer(session.createQueue("jobs")).send(message);
  }

  /** A connection to Levada, with the queues made: JMS has no call for that. */
  public static SQSConnection connect(String endpoint) throws JMSException {
    // The library deserializes an ObjectMessage only if its class is in a trusted package.
    System.setProperty("com.amazon.sqs.javamessaging.trustedPackages", Job.class.getPackageName());
    SqsClient sqs =
        SqsClient.builder()
            .endpointOverride(URI.create(endpoint))
            .region(Region.US_EAST_1)
            .credentialsProvider(StaticCredentialsProvider.create(AwsBasicCredentials.create("any", "any")))
            .build();
    // A message is fetched when somebody wants it: others may take the rest meanwhile.
    var provider = new ProviderConfiguration().withNumberOfMessagesToPrefetch(0);
    SQSConnection connection = new SQSConnectionFactory(provider, sqs).createConnection();
    connection.getWrappedAmazonSQSClient().createQueue("jobs");
    connection.getWrappedAmazonSQSClient().createQueue("answers");
    return connection;
  }
}

import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.rocketmq.auth.authentication.model.User;
import org.apache.rocketmq.broker.BrokerStartup;
import org.apache.rocketmq.namesrv.NamesrvStartup;
import org.apache.rocketmq.store.ha.DefaultHAService;

/** A name server and a broker in one process. */
public class Server {
  public static void main(String[] arguments) {
    try {
      start();
      System.out.println("RocketMQ is ready");
    } catch (Exception failure) {
      failure.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private static void start() throws Exception {
    NamesrvStartup.main0(new String[] {"-c", "namesrv.properties"});
    var broker = BrokerStartup.createBrokerController(new String[] {"-c", "broker.properties"});
    // No setting keeps the port for replicas from listening on all addresses.
    var withoutReplicas = new DefaultHAService() {
      @Override public void start() {}
      @Override public void shutdown() {}
    };
    FieldUtils.writeField(broker.getMessageStore(), "haService", withoutReplicas, true);
    var users = broker.getAuthenticationMetadataManager();
    if (users.getUser("stranger").join() == null) users.createUser(User.of("stranger", "stranger")).join();
    broker.start();
  }
}

import com.google.gson.Gson;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.Message;

/** RocketMQ's own client for tests/integration/brokers/peers.py: a line of JSON in, a line of JSON out. */
@SuppressWarnings("deprecation")
public class Peer {
  private static class Request {
    String verb, topic, key, body;
    Map<String, String> headers;
  }

  private static final int TIMEOUT_MS = 60_000;
  private final AclClientRPCHook login = new AclClientRPCHook(new SessionCredentials("waybill", "waybill"));
  private final DefaultMQProducer producer = new DefaultMQProducer("peer", login);
  private final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("peer", login);
  private final String nameServer, broker;
  private final MQClientAPIImpl admin;

  private Peer(String nameServer, String broker) throws Exception {
    this.nameServer = nameServer;
    this.broker = broker;
    producer.setNamesrvAddr(nameServer);
    producer.setSendMsgTimeout(TIMEOUT_MS);
    producer.setMqClientApiTimeout(TIMEOUT_MS);
    producer.start();
    consumer.setNamesrvAddr(nameServer);
    consumer.setMqClientApiTimeout(TIMEOUT_MS);
    consumer.start();
    admin = producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
  }

  public static void main(String[] arguments) {
    try {
      var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
      System.setOut(System.err);
      var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
      var peer = new Peer(arguments[0], arguments[1]);
      var json = new Gson();
      for (String line; (line = in.readLine()) != null; )
        out.println(json.toJson(peer.answer(json.fromJson(line, Request.class))));
    } catch (Exception failure) {
      failure.printStackTrace();
    } finally {
      Runtime.getRuntime().halt(0);
    }
  }

  private Object answer(Request request) throws Exception {
    switch (request.verb) {
      case "create" -> create(request.topic);
      case "remove" -> {
        admin.deleteTopicInBroker(broker, request.topic, TIMEOUT_MS);
        admin.deleteTopicInNameServer(nameServer, request.topic, TIMEOUT_MS);
      }
      case "write" -> {
        var message = new Message(request.topic, Base64.getDecoder().decode(request.body));
        request.headers.forEach(message::putUserProperty);
        return producer.send(message, new SelectMessageQueueByHash(), request.key).getMessageQueue().getQueueId();
      }
      default -> {
        return read(request.topic);
      }
    }
    return true;
  }

  /** The name server hears of it a moment later. */
  private void create(String topic) throws Exception {
    admin.createTopic(broker, "TBW102", new TopicConfig(topic, 3, 3, 6), TIMEOUT_MS);
    while (!admin.getTopicListFromNameServer(TIMEOUT_MS).getTopicList().contains(topic)) Thread.sleep(20);
  }

  private List<Object> read(String topic) throws Exception {
    var all = new ArrayList<Object>();
    for (var queue : consumer.fetchSubscribeMessageQueues(topic)) {
      for (long offset = 0, end = consumer.maxOffset(queue); offset < end; ) {
        var pulled = consumer.pull(queue, "*", offset, 1000, TIMEOUT_MS);
        offset = pulled.getNextBeginOffset();
        if (pulled.getMsgFoundList() == null) continue;
        for (var message : pulled.getMsgFoundList())
          all.add(List.of(message.getProperties(), Base64.getEncoder().encodeToString(message.getBody()),
              queue.getQueueId()));
      }
    }
    return all;
  }
}

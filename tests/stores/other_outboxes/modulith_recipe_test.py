"""modulith_recipe_test.py postgres: the manual's recipe, in an application with the real Spring Modulith.

Maven fetches Spring Boot, so CI does not run this. It needs Java 17.
"""

import json
import re
import subprocess
from urllib.parse import urlsplit

from tests import ROOT
from tests.stores.other_outboxes import products
from tests.stores.other_outboxes.shop import PATIENCE, ShopCase, main

MANUAL = ROOT / "docs/reference/other-outboxes.md"
BOMS = ("org.springframework.boot:spring-boot-dependencies:4.1.3",
        "org.springframework.modulith:spring-modulith-bom:2.1.1")
LIBRARIES = ("org.springframework.modulith:spring-modulith-starter-jdbc", "org.postgresql:postgresql",
             "org.springframework.boot:spring-boot-starter-jdbc",
             "org.springframework.boot:spring-boot-starter-jackson")
APPLICATION = """
package shop;
import java.lang.ref.WeakReference;
import java.util.ArrayList;
import org.springframework.transaction.support.TransactionTemplate;

record OrderPaid(int orderId) {}

@org.springframework.stereotype.Component
class Inventory {
  @org.springframework.transaction.event.TransactionalEventListener
  public void on(OrderPaid event) {
    if (event.orderId() == 0) throw new IllegalStateException("out of stock");
  }
}

@org.springframework.boot.autoconfigure.SpringBootApplication
public class App {
  public static void main(String[] words) {
    try (var app = org.springframework.boot.SpringApplication.run(App.class, words)) {
      var transaction = app.getBean(TransactionTemplate.class);
      var events = new ArrayList<WeakReference<OrderPaid>>();
      for (int n = 0; n < app.getEnvironment().getProperty("orders", int.class); n++) {
        var event = new OrderPaid(n);
        events.add(new WeakReference<>(event));
        transaction.executeWithoutResult(status -> {
          app.publishEvent(event);
          if (event.orderId() % 10 == 9) status.setRollbackOnly();
        });
      }
      System.gc();
      var committed = events.stream().map(WeakReference::get).filter(one -> one != null && one.orderId() % 10 != 9);
      System.out.println("kept " + committed.count());
    }
  }
}
"""


class Registry(products.Modulith2):
    """The application creates the table."""

    postgres = ()


def dependency(coordinates):
    group, name, *version = coordinates.split(":")
    imported = "".join(f"<version>{one}</version><type>pom</type><scope>import</scope>" for one in version)
    return f"<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId>{imported}</dependency>"


class Recipe(ShopCase):
    def run_in(self, folder, *words):
        done = subprocess.run(words, cwd=folder, capture_output=True, text=True, timeout=20 * PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, done.stdout[-3000:] + done.stderr[-3000:])
        return done.stdout

    def build(self, folder, listener):
        (folder / "pom.xml").write_text(f"""<project><modelVersion>4.0.0</modelVersion>
            <groupId>shop</groupId><artifactId>shop</artifactId><version>1</version><dependencyManagement>
            <dependencies>{"".join(map(dependency, BOMS))}</dependencies></dependencyManagement>
            <dependencies>{"".join(map(dependency, LIBRARIES))}</dependencies></project>""")
        (folder / "App.java").write_text(APPLICATION)
        (folder / "ToWaybill.java").write_text("package shop;\n" + listener)
        self.run_in(folder, "mvn", "--quiet", "--batch-mode", "-DoutputDirectory=lib",
                    "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies")
        self.run_in(folder, "javac", "-proc:none", "-cp", "lib/*", "-d", "classes", "App.java", "ToWaybill.java")

    def start(self, shop, *options):
        url = urlsplit(shop.database.url)
        return self.run_in(shop.folder, "java", "-XX:TieredStopAtLevel=1", "-cp", "classes:lib/*", "shop.App",
                           f"--spring.datasource.url=jdbc:postgresql://{url.hostname}:{url.port}{url.path}",
                           f"--spring.datasource.username={url.username}",
                           f"--spring.datasource.password={url.password or ''}", *options)

    def test_committed_events_arrive_once_without_a_memory_leak_and_other_listeners_rows_are_untouched(self):
        section = MANUAL.read_text().split("## Spring Modulith")[1]
        listener, mapping = (re.search(f"```{label}\n(.*?)```", section, re.S)[1] for label in ("java", "toml"))
        shop = self.shop(Registry)
        self.build(shop.folder, listener)
        self.assertLess(int(re.search(r"^kept (\d+)", self.start(shop, "--orders=100"), re.M)[1]), 5)
        # A restart that resubmits what is incomplete must not take the rows away from the relay.
        self.start(shop, "--orders=0", "--spring.modulith.events.republish-outstanding-events-on-restart=true")
        shop.configure(mapping.removeprefix("[table]"))
        shop.waybill("init")
        self.assertEqual([(event["aggregateid"], json.dumps(event["data"])) for event in shop.drain()],
                         [(str(n), f'{{"orderId": {n}}}') for n in range(100) if n % 10 != 9])
        self.assertEqual(shop.rows("LISTENER_ID", "COMPLETION_DATE IS NULL"), [("shop.Inventory.on(shop.OrderPaid)",)])


if __name__ == "__main__":
    main()

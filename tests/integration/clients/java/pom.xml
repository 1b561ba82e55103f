<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <!-- `run fetch` builds everything with one start of Maven, in a copy of the sources. -->
  <groupId>waybill</groupId>
  <artifactId>waybill-all</artifactId>
  <version>1</version>
  <packaging>pom</packaging>

  <modules>
    <module>../../../../tools/clients/java</module>
    <module>../../../../tools/clients/java/example</module>
    <module>../../../../tools/clients/java/example/pom-boot4.xml</module>
    <module>../../../../tools/clients/java/messages</module>
    <module>programs</module>
    <module>boot4</module>
  </modules>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.1.4</version>
      </plugin>
    </plugins>
  </build>
</project>

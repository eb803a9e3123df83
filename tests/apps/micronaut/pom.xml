<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.micronaut.platform</groupId>
    <artifactId>micronaut-parent</artifactId>
    <!-- The newest release whose JMS and messaging modules could be resolved. -->
    <version>4.10.8</version>
  </parent>
  <groupId>levada.apps</groupId>
  <artifactId>micronaut</artifactId>
  <version>1</version>
  <properties>
    <jdk.version>25</jdk.version>
    <release.version>25</release.version>
    <levada.build>target</levada.build>
  </properties>
  <dependencies>
    <dependency>
      <groupId>io.micronaut.jms</groupId>
      <artifactId>micronaut-jms-sqs</artifactId>
      <version>4.3.0</version>
    </dependency>
    <dependency>
      <groupId>io.micronaut.test</groupId>
      <artifactId>micronaut-test-junit5</artifactId>
      <scope>test</scope>
    </dependency>
  </dependencies>
  <build>
    <directory>${levada.build}</directory>
  </build>
</project>

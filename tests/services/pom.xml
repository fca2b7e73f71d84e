<!-- Apache Kafka's broker, for tests: `make tools` copies its jars. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>takt</groupId>
  <artifactId>kafka-for-tests</artifactId>
  <version>0</version>
  <dependencies>
    <!-- This comes first, so that Maven prefers its version of the logging API to Kafka's. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
  </dependencies>
</project>

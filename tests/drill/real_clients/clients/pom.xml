<!-- The libraries of Jetcd.java. jetcd 0.7 has pick_first as its default policy. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvd</groupId>
  <artifactId>drill</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.7.7</version>
    </dependency>
  </dependencies>
</project>

<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- Builds the connectors together with the client that they contain. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.millrace</groupId>
  <artifactId>millrace-connectors</artifactId>
  <version>0.8.0</version>
  <packaging>pom</packaging>
  <modules>
    <module>../client/java</module>
    <module>flink</module>
  </modules>
</project>

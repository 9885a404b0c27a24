<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- Pravega's schema registry, for registry_test.py. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>millrace</groupId>
  <artifactId>registry-libraries</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>io.pravega</groupId>
      <artifactId>schemaregistry-server</artifactId>
      <version>0.6.0</version>
      <exclusions>
        <!-- The test logs in with a password. -->
        <exclusion>
          <groupId>io.pravega</groupId>
          <artifactId>pravega-keycloak-client</artifactId>
        </exclusion>
        <!-- It is older than the registry's Jersey. -->
        <exclusion>
          <groupId>javax.ws.rs</groupId>
          <artifactId>javax.ws.rs-api</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>

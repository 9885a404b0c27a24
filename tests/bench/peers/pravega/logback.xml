<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- Pravega's processes log only warnings, so that logging costs them no time. -->
<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder>
      <pattern>%d %-5level %logger{0} %msg%n</pattern>
    </encoder>
  </appender>
  <!-- The benchmark waits for this logger's line that the bookie has started. -->
  <logger name="org.apache.bookkeeper.common.component.ComponentStarter" level="INFO"/>
  <root level="WARN">
    <appender-ref ref="out"/>
  </root>
</configuration>

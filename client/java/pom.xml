<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.millrace</groupId>
  <artifactId>millrace-client</artifactId>
  <version>0.8.0</version>
  <name>Millrace client</name>
  <description>Writes and reads the streams of Millrace</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
    </license>
  </licenses>

  <properties>
    <!-- The build needs Java 25, but applications that use a released client may still run on 17. -->
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <millrace.build>${project.basedir}/target</millrace.build>
    <grpc.version>1.86.0</grpc.version>
    <slf4j.version>2.0.20</slf4j.version>
    <millrace.shaded>${project.build.directory}/millrace-client-shaded-${project.version}</millrace.shaded>
    <protobuf.version>4.37.1</protobuf.version>
  </properties>

  <dependencies>
    <!-- The data port uses the Netty that this brings. -->
    <dependency>
      <groupId>io.grpc</groupId>
      <artifactId>grpc-netty</artifactId>
      <version>${grpc.version}</version>
    </dependency>
    <dependency>
      <groupId>com.google.protobuf</groupId>
      <artifactId>protobuf-java</artifactId>
      <version>${protobuf.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>${slf4j.version}</version>
    </dependency>
    <dependency>
      <groupId>org.jspecify</groupId>
      <artifactId>jspecify</artifactId>
      <version>1.0.1</version>
    </dependency>
    <!-- Only the option `compress` needs this. -->
    <dependency>
      <groupId>com.github.luben</groupId>
      <artifactId>zstd-jni</artifactId>
      <version>1.6.0-3</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>junit</groupId>
      <artifactId>junit</artifactId>
      <version>4.13.2</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>${slf4j.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${millrace.build}</directory>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <goals>
              <goal>enforce</goal>
            </goals>
            <configuration>
              <rules>
                <requireJavaVersion>
                  <version>25</version>
                </requireJavaVersion>
                <requireMavenVersion>
                  <version>3.10</version>
                </requireMavenVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <!-- Pravega's client has classes in the protocol's own package, and ours must not clash with them.
           So protoc gets a copy of the protocol that names a Java package. -->
      <plugin>
        <artifactId>maven-antrun-plugin</artifactId>
        <version>3.2.0</version>
        <executions>
          <execution>
            <phase>initialize</phase>
            <goals>
              <goal>run</goal>
            </goals>
            <configuration>
              <target>
                <concat destfile="${project.build.directory}/proto/controller.proto" overwrite="false">
                  <file file="${project.basedir}/../../proto/controller/controller.proto"/>
                  <footer>option java_package = "io.millrace.proto"; option java_outer_classname = "Pb";</footer>
                </concat>
                <concat destfile="${project.build.directory}/proto/transaction_calls.proto" overwrite="false">
                  <file file="${project.basedir}/../../proto/records/transaction_calls.proto"/>
                  <footer>option java_package = "io.millrace.proto"; option java_outer_classname = "Batches";</footer>
                </concat>
                <concat destfile="${project.build.directory}/proto/bookmarks.proto" overwrite="false">
                  <file file="${project.basedir}/../../proto/records/bookmarks.proto"/>
                  <footer>option java_package = "io.millrace.proto"; option java_outer_classname = "Marks";</footer>
                </concat>
                <concat destfile="${project.build.directory}/proto/histories.proto" overwrite="false">
                  <file file="${project.basedir}/../../proto/records/histories.proto"/>
                  <footer>option java_package = "io.millrace.proto"; option java_outer_classname = "Past";</footer>
                </concat>
                <concat destfile="${project.build.directory}/proto/topic_calls.proto" overwrite="false">
                  <file file="${project.basedir}/../../proto/records/topic_calls.proto"/>
                  <footer>option java_package = "io.millrace.proto"; option java_outer_classname = "TopicCalls";</footer>
                </concat>
              </target>
            </configuration>
          </execution>
          <!-- A classifier would share this POM, and so pull in the libraries that the shaded jar contains. -->
          <execution>
            <id>shaded-pom</id>
            <phase>verify</phase>
            <goals>
              <goal>run</goal>
            </goals>
            <configuration>
              <target>
                <echo file="${millrace.shaded}.pom"><![CDATA[<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.millrace</groupId>
  <artifactId>millrace-client-shaded</artifactId>
  <version>${project.version}</version>
  <licenses><license><name>Apache-2.0</name></license></licenses>
  <dependencies>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>${slf4j.version}</version>
    </dependency>
  </dependencies>
</project>]]></echo>
              </target>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>io.github.ascopes</groupId>
        <artifactId>protobuf-maven-plugin</artifactId>
        <version>5.1.14</version>
        <configuration>
          <!-- The code of the newest protoc fails on Protocol Buffers 3.25, which the client supports. -->
          <protoc>4.33.5</protoc>
          <sourceDirectories>
            <sourceDirectory>${project.build.directory}/proto</sourceDirectory>
          </sourceDirectories>
          <ignoreProjectDependencies>true</ignoreProjectDependencies>
          <embedSourcesInClassOutputs>false</embedSourcesInClassOutputs>
          <liteOnly>true</liteOnly>
        </configuration>
        <executions>
          <execution>
            <goals>
              <goal>generate</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
        <configuration>
          <compilerArgs>
            <arg>-Xlint:all</arg>
            <arg>-Xdoclint:all,-missing</arg>
            <arg>-Xdoclint/package:io.millrace</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.7.0</version>
        <configuration>
          <redirectTestOutputToFile>true</redirectTestOutputToFile>
        </configuration>
      </plugin>
      <!-- The further jars come in the phase after `package`, so that a build of the plain jar stays quick. -->
      <plugin>
        <artifactId>maven-source-plugin</artifactId>
        <version>3.5.0</version>
        <executions>
          <execution>
            <phase>verify</phase>
            <goals>
              <goal>jar-no-fork</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-javadoc-plugin</artifactId>
        <version>3.12.0</version>
        <configuration>
          <excludePackageNames>io.millrace.proto</excludePackageNames>
          <doclint>all,-missing</doclint>
          <detectOfflineLinks>false</detectOfflineLinks>
          <quiet>true</quiet>
          <additionalJOption>-J-XX:TieredStopAtLevel=1</additionalJOption>
        </configuration>
        <executions>
          <execution>
            <phase>verify</phase>
            <goals>
              <goal>jar</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-shade-plugin</artifactId>
        <version>3.6.2</version>
        <configuration>
          <outputFile>${millrace.shaded}.jar</outputFile>
          <createDependencyReducedPom>false</createDependencyReducedPom>
          <artifactSet>
            <includes>
              <include>io.grpc:*</include>
              <include>io.netty:*</include>
              <include>io.perfmark:*</include>
              <include>com.google.protobuf:*</include>
              <include>com.google.guava:guava</include>
              <include>com.google.guava:failureaccess</include>
              <include>com.google.code.gson:*</include>
            </includes>
          </artifactSet>
          <filters>
            <filter>
              <artifact>*:*</artifact>
              <excludes>
                <exclude>**/module-info.class</exclude>
                <exclude>**/*.proto</exclude>
                <exclude>META-INF/INDEX.LIST</exclude>
                <exclude>META-INF/io.netty.versions.properties</exclude>
                <exclude>META-INF/native-image/**</exclude>
                <exclude>META-INF/services/reactor.*</exclude>
              </excludes>
            </filter>
          </filters>
          <relocations>
            <relocation>
              <pattern>io.grpc</pattern>
              <shadedPattern>io.millrace.shaded.io.grpc</shadedPattern>
            </relocation>
            <relocation>
              <pattern>io.netty</pattern>
              <shadedPattern>io.millrace.shaded.io.netty</shadedPattern>
            </relocation>
            <relocation>
              <pattern>io.perfmark</pattern>
              <shadedPattern>io.millrace.shaded.io.perfmark</shadedPattern>
            </relocation>
            <relocation>
              <pattern>com.google</pattern>
              <shadedPattern>io.millrace.shaded.com.google</shadedPattern>
            </relocation>
          </relocations>
          <transformers>
            <transformer implementation="org.apache.maven.plugins.shade.resource.ServicesResourceTransformer"/>
            <transformer implementation="org.apache.maven.plugins.shade.resource.IncludeResourceTransformer">
              <resource>META-INF/THIRD-PARTY.txt</resource>
              <file>${project.basedir}/THIRD-PARTY.txt</file>
            </transformer>
          </transformers>
        </configuration>
        <executions>
          <execution>
            <phase>verify</phase>
            <goals>
              <goal>shade</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.2.0</version>
        <executions>
          <execution>
            <id>shaded</id>
            <phase>install</phase>
            <goals>
              <goal>install-file</goal>
            </goals>
            <configuration>
              <file>${millrace.shaded}.jar</file>
              <pomFile>${millrace.shaded}.pom</pomFile>
              <sources>${project.build.directory}/${project.build.finalName}-sources.jar</sources>
              <javadoc>${project.build.directory}/${project.build.finalName}-javadoc.jar</javadoc>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>

// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.catalog.Catalog;
import org.apache.flink.table.factories.CatalogFactory;
import org.apache.flink.table.factories.FactoryUtil;

/** Makes the catalogs with {@code 'type' = 'millrace'}. */
public final class MillraceCatalogFactory implements CatalogFactory {
    static final ConfigOption<String> REGISTRY = ConfigOptions.key("registry")
            .stringType()
            .defaultValue("http://127.0.0.1:10090")
            .withDescription("The address of a server's HTTP port");
    static final ConfigOption<String> DEFAULT_DATABASE = ConfigOptions.key("default-database")
            .stringType()
            .noDefaultValue()
            .withDescription("The scope of names without one");
    /** The format avro-confluent needs the login too, and takes neither a profile nor a certificate in PEM files. */
    static final List<ConfigOption<?>> CONNECTION = List.of(
            MillraceOptions.CONTROLLER,
            MillraceOptions.TLS_CA,
            MillraceOptions.USER,
            MillraceOptions.PASSWORD,
            MillraceOptions.PASSWORD_FILE,
            MillraceOptions.TOKEN_FILE,
            MillraceOptions.TIMEOUT,
            MillraceOptions.RETRY_TIMEOUT);

    @Override
    public String factoryIdentifier() {
        return MillraceTableFactory.IDENTIFIER;
    }

    @Override
    public Set<ConfigOption<?>> requiredOptions() {
        return Set.of();
    }

    @Override
    public Set<ConfigOption<?>> optionalOptions() {
        Set<ConfigOption<?>> options = new HashSet<>(CONNECTION);
        options.addAll(List.of(REGISTRY, DEFAULT_DATABASE));
        return options;
    }

    @Override
    public Catalog createCatalog(Context context) {
        FactoryUtil.createCatalogFactoryHelper(this, context).validate();
        return new MillraceCatalog(new Settings(Configuration.fromMap(context.getOptions())), context.getClassLoader());
    }
}

// SPDX-License-Identifier: Apache-2.0

import com.google.protobuf.DescriptorProtos.FieldDescriptorProto;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.DescriptorProtos.FileDescriptorSet;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.EnumDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.Descriptors.OneofDescriptor;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;

/**
 * Prints each file of a descriptor set on one line, behind its name. Maven Central lacks Confluent's serializer, so this
 * follows its layout: full type names, oneofs behind the other fields, and the entry message of each map.
 */
public final class PrintProtos {
    public static void main(String[] arguments) throws Exception {
        Map<String, FileDescriptor> files = new HashMap<>();
        for (FileDescriptorProto given : FileDescriptorSet.parseFrom(System.in).getFileList()) {
            FileDescriptor[] imports = given.getDependencyList().stream().map(files::get).toArray(FileDescriptor[]::new);
            FileDescriptor file = FileDescriptor.buildFrom(given, imports);
            files.put(file.getName(), file);
            boolean proto3 = given.getSyntax().equals("proto3");
            StringBuilder text = new StringBuilder(proto3 ? "syntax = \"proto3\";" : "");
            text.append("package " + file.getPackage() + ";");
            given.getDependencyList().forEach(name -> text.append("import \"" + name + "\";"));
            file.getMessageTypes().forEach(message -> text.append(message(message, proto3)));
            file.getEnumTypes().forEach(symbols -> text.append(symbols(symbols)));
            System.out.println(file.getName() + " " + text);
        }
    }

    private static String message(Descriptor message, boolean proto3) {
        StringBuilder text = new StringBuilder("message " + message.getName() + " {");
        if (message.getOptions().getMapEntry()) {
            text.append("option map_entry = true;");
        }
        for (FieldDescriptor field : message.getFields()) {
            if (field.getRealContainingOneof() == null) {
                boolean optional = !proto3 || field.toProto().getProto3Optional();
                text.append(field.isRepeated() ? "repeated " : optional ? "optional " : "").append(field(field));
            }
        }
        for (OneofDescriptor oneof : message.getRealOneofs()) {
            text.append("oneof " + oneof.getName() + " {");
            oneof.getFields().forEach(field -> text.append(field(field)));
            text.append("}");
        }
        message.getNestedTypes().forEach(nested -> text.append(message(nested, proto3)));
        message.getEnumTypes().forEach(symbols -> text.append(symbols(symbols)));
        return text + "}";
    }

    private static String field(FieldDescriptor field) {
        FieldDescriptorProto given = field.toProto();
        String type = given.hasTypeName() ? given.getTypeName() : field.getType().name().toLowerCase(Locale.ROOT);
        return type + " " + field.getName() + " = " + field.getNumber() + " [json_name = \"" + field.getJsonName() + "\"];";
    }

    private static String symbols(EnumDescriptor symbols) {
        StringBuilder text = new StringBuilder("enum " + symbols.getName() + " {");
        symbols.getValues().forEach(symbol -> text.append(symbol.getName() + " = " + symbol.getNumber() + ";"));
        return text + "}";
    }
}

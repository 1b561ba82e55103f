package waybill.spring;

import java.io.IOException;
import java.lang.reflect.Type;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;
import waybill.Event;
import waybill.HandlerEvent;
import waybill.ReceivedEvent;

/** Makes the arguments of a handler's method from an event. It is thread-safe. */
final class HandlerArguments {
    private final List<Argument> arguments;

    private interface Argument {
        Object of(HandlerEvent event) throws IOException;
    }

    HandlerArguments(HandlerMethod handler) {
        List<Type> types = Stream.of(handler.method().getGenericParameterTypes())
                .map(type -> GenericTypeResolver.resolveType(type, handler.owner())).toList();
        if (types.stream().filter(type -> type != HandlerEvent.class && type != ReceivedEvent.class).count() > 1) {
            throw handler.refusal("may take only the event and one payload");
        }
        arguments = types.stream().map(type -> argument(handler, type)).toList();
    }

    Object[] of(HandlerEvent event) throws IOException {
        Object[] values = new Object[arguments.size()];
        for (int at = 0; at < values.length; at++) values[at] = arguments.get(at).of(event);
        return values;
    }

    private static Argument argument(HandlerMethod handler, Type type) {
        if (type == HandlerEvent.class) return event -> event;
        if (type == ReceivedEvent.class) return HandlerEvent::received;
        if (type == byte[].class) return HandlerEvent::body;
        if (type == String.class) return HandlerEvent::text;
        if (type == Event.class) throw handler.refusal("takes an Event, which is for appending; take a HandlerEvent");
        Object two = mapper(handler.beans(), "com.fasterxml.jackson.databind.ObjectMapper");
        Object three = mapper(handler.beans(), "tools.jackson.databind.ObjectMapper");
        if (two != null && (three == null || Encoders.prefersJackson2(handler.beans().getBean(Environment.class)))) {
            return Jackson2.argument(two, type);
        }
        if (three != null) return Jackson3.argument(three, type);
        throw handler.refusal("takes a " + type.getTypeName()
                + ", which needs one primary Jackson mapper; add spring-boot-starter-json, or take a HandlerEvent");
    }

    private static Object mapper(BeanFactory beans, String name) {
        ClassLoader loader = HandlerArguments.class.getClassLoader();
        return ClassUtils.isPresent(name, loader)
                ? beans.getBeanProvider(ClassUtils.resolveClassName(name, loader)).getIfUnique() : null;
    }

    /** This class and the next are loaded only if the application has that Jackson. */
    private static final class Jackson2 {
        static Argument argument(Object bean, Type type) {
            var mapper = (com.fasterxml.jackson.databind.ObjectMapper) bean;
            var reader = mapper.readerFor(mapper.constructType(type));
            return event -> reader.readValue(event.body());
        }
    }

    private static final class Jackson3 {
        static Argument argument(Object bean, Type type) {
            var mapper = (tools.jackson.databind.ObjectMapper) bean;
            var reader = mapper.readerFor(mapper.constructType(type));
            return event -> reader.readValue(event.body());
        }
    }
}

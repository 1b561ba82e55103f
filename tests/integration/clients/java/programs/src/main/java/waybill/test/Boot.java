package waybill.test;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;

/** Starts applications on the Spring Boot that the class path has, 3 or 4, with only the frameworks that they want. */
final class Boot {
    /** The frameworks, each with its automatic configurations. Spring Boot ignores names that it does not find. */
    enum With {
        JPA("org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration",
                "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration"),
        MYBATIS("com.baomidou.mybatisplus.autoconfigure.MybatisPlusAutoConfiguration"),
        DYNAMIC("com.baomidou.dynamic.datasource.spring.boot.autoconfigure.DynamicDataSourceAutoConfiguration"),
        ACTUATOR("org.springframework.boot.actuate.autoconfigure.metrics.MetricsAutoConfiguration",
                "org.springframework.boot.micrometer.metrics.autoconfigure.MetricsAutoConfiguration"),
        /** The example's web server and tables. */
        SHOP;

        private final List<String> configurations;

        With(String... configurations) {
            this.configurations = List.of(configurations);
        }
    }

    private Boot() {
    }

    static ConfigurableApplicationContext start(
            Class<?> application, String url, List<With> wanted, String... properties) {
        String excluded = Stream.of(With.values()).filter(one -> !wanted.contains(one))
                .flatMap(one -> one.configurations.stream()).collect(Collectors.joining(","));
        List<String> words = new ArrayList<>(List.of("spring.datasource.url=" + url, "logging.level.root=off",
                "spring.main.banner-mode=off", "spring.jpa.hibernate.ddl-auto=update",
                "spring.datasource.hikari.maximum-pool-size=4", "spring.data.jpa.repositories.enabled=false",
                "mybatis-plus.global-config.banner=false", "spring.autoconfigure.exclude=" + excluded,
                // Without these, MyBatis-Plus looks up this machine's name and addresses.
                "mybatis-plus.global-config.sequence.worker-id=1",
                "mybatis-plus.global-config.sequence.datacenter-id=1"));
        if (!wanted.contains(With.SHOP)) {
            words.addAll(List.of("spring.main.web-application-type=none", "spring.config.name=none",
                    "spring.sql.init.mode=never"));
        }
        words.addAll(List.of(properties));
        return SpringApplication.run(application, words.stream().map(word -> "--" + word).toArray(String[]::new));
    }
}

package app;

import jakarta.servlet.http.HttpServletRequest;
import java.net.URI;
import java.util.Objects;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A Spring Boot app with Spring Session and Lettuce. */
@EnableAutoConfiguration
@RestController
public class App {
    @GetMapping("/*")
    String page(HttpServletRequest request) throws Exception {
        var session = request.getSession();
        switch (request.getRequestURI()) {
            case "/visit" -> session.setAttribute("visited", true);
            case "/login" -> {
                // As Spring Security does. It becomes a RENAME.
                request.changeSessionId();
                session.setAttribute("user", "ada");
            }
            case "/slow" -> {
                URI.create(System.getenv("GATE_URL")).toURL().openStream().close();
                session.setAttribute("slow", true);
            }
            case "/logout" -> {
                session.invalidate();
                return "user=";
            }
        }
        return "user=" + Objects.toString(session.getAttribute("user"), "");
    }

    public static void main(String[] args) {
        var context = SpringApplication.run(App.class, "--server.address=127.0.0.1", "--server.port=0",
            "--spring.data.redis.url=" + System.getenv("REDIS_URL"));
        System.out.println("http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port"));
    }
}

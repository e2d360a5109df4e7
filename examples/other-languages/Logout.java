// Checks the signature of the app's cookie, reads the session, changes it, and logs the user out.
// Set URL, TOKEN and COOKIE_KEY, and run: java Logout.java "$COOKIE"
// The app signs with the same key: cookie: { keys: [process.env.COOKIE_KEY] }.
// Replace __Host-sid if your cookie has another name, such as sid without HTTPS.
// It needs Java 17, and prints whole answers. Keep those out of your logs, because they have the id.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import java.net.http.*;
import java.security.MessageDigest;
import java.time.Duration;
import java.util.Base64;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

public class Logout {
  static final HttpClient CLIENT = HttpClient.newHttpClient();

  record Cookie(String id, String after) {}

  static String call(String name, String body) throws Exception {
    var request = HttpRequest.newBuilder(URI.create(System.getenv("URL") + "/calls/" + name))
        .header("Authorization", "Bearer " + System.getenv("TOKEN"))
        .header("Content-Type", "application/json")
        .timeout(Duration.ofSeconds(10))
        .POST(HttpRequest.BodyPublishers.ofString(body))
        .build();
    var response = CLIENT.send(request, HttpResponse.BodyHandlers.ofString());
    if (response.statusCode() != 200) throw new Exception(name + ": " + response.statusCode() + " " + response.body());
    return response.body().strip();
  }

  static Cookie readCookie(String value) throws Exception {
    var fields = value.split("!", -1);
    if (fields.length != 4) throw new Exception("the cookie is not valid");
    var mac = Mac.getInstance("HmacSHA256");
    mac.init(new SecretKeySpec(System.getenv("COOKIE_KEY").getBytes(UTF_8), "HmacSHA256"));
    var signed = String.join("\0", "sojourn cookie", "__Host-sid", fields[0], fields[1], fields[2]);
    var expected = Base64.getUrlEncoder().withoutPadding().encode(mac.doFinal(signed.getBytes(UTF_8)));
    if (!MessageDigest.isEqual(expected, fields[3].getBytes(UTF_8))) throw new Exception("the cookie is not valid");
    return new Cookie(fields[0], fields[1]);
  }

  public static void main(String[] args) throws Exception {
    // The fields of a cookie with a valid signature need no escaping in JSON.
    var cookie = readCookie(args[0]);
    var after = cookie.after().isEmpty() ? "null" : '"' + cookie.after() + '"';
    System.out.println(call("get", """
        {"id": "%s", "options": {"after": %s}}""".formatted(cookie.id(), after)));
    System.out.println(call("update", """
        {"id": "%s", "patch": {"city": "Z\u00fcrich"}}""".formatted(cookie.id())));
    System.out.println(call("end", """
        {"id": "%s"}""".formatted(cookie.id())));
  }
}

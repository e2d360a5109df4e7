// Checks the signature of the app's cookie, reads the session, changes it, and logs the user out.
// Set URL, TOKEN and COOKIE_KEY, and run: go run logout.go "$COOKIE"
// The app signs with the same key: cookie: { keys: [process.env.COOKIE_KEY] }.
// Replace __Host-sid if your cookie has another name, such as sid without HTTPS.

package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

type object = map[string]any

var client = &http.Client{Timeout: 10 * time.Second}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func call(name string, body object, result any) {
	content := bytes.NewReader(must(json.Marshal(body)))
	request := must(http.NewRequest("POST", os.Getenv("URL")+"/calls/"+name, content))
	request.Header.Set("Authorization", "Bearer "+os.Getenv("TOKEN"))
	request.Header.Set("Content-Type", "application/json")
	response := must(client.Do(request))
	defer response.Body.Close()
	answer := must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK || json.Unmarshal(answer, result) != nil {
		log.Fatalf("%s: %d %s", name, response.StatusCode, answer)
	}
}

func readCookie(value string) (id string, after *string) {
	key := os.Getenv("COOKIE_KEY")
	fields := strings.Split(value, "!")
	if key == "" || len(fields) != 4 {
		log.Fatal("the cookie is not valid, or COOKIE_KEY is not set")
	}
	mac := hmac.New(sha256.New, []byte(key))
	io.WriteString(mac, "sojourn cookie\x00__Host-sid\x00"+strings.Join(fields[:3], "\x00"))
	expected := base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
	if !hmac.Equal([]byte(expected), []byte(fields[3])) {
		log.Fatal("the cookie is not valid")
	}
	if fields[1] == "" {
		return fields[0], nil
	}
	return fields[0], &fields[1]
}

func main() {
	id, after := readCookie(os.Args[1])
	var session struct{ Data json.RawMessage }
	call("get", object{"id": id, "options": object{"after": after}}, &session)
	fmt.Println(string(session.Data))
	call("update", object{"id": id, "patch": object{"city": "Zürich"}}, &session)
	fmt.Println(string(session.Data))
	var wasLive bool
	call("end", object{"id": id}, &wasLive)
	fmt.Println(wasLive)
}

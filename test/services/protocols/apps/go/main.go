// An app with scs and go-redis.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"

	"github.com/alexedwards/scs/goredisstore"
	"github.com/alexedwards/scs/v2"
	"github.com/redis/go-redis/v9"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	sessions := scs.New()
	sessions.Store = goredisstore.New(redis.NewClient(must(redis.ParseURL(os.Getenv("REDIS_URL")))))

	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		switch r.URL.Path {
		case "/visit":
			sessions.Put(ctx, "visited", true)
		case "/login":
			must(0, sessions.RenewToken(ctx))
			sessions.Put(ctx, "user", "ada")
		case "/slow":
			must(http.Get(os.Getenv("GATE_URL"))).Body.Close()
			sessions.Put(ctx, "slow", true)
		case "/logout":
			must(0, sessions.Destroy(ctx))
		}
		fmt.Fprint(w, "user=", sessions.GetString(ctx, "user"))
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Printf("http://%s\n", listener.Addr())
	log.Fatal(http.Serve(listener, sessions.LoadAndSave(app)))
}

// Uses dtm's Go client: `cases` runs each kind of transaction, and `load` measures sagas.
package main

import (
	"net"
	"net/http"
	"os"

	"github.com/dtm-labs/logger"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// serve starts a service on loopback, and returns its URL.
func serve(handler http.HandlerFunc) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go http.Serve(listener, handler)
	return "http://" + listener.Addr().String()
}

func main() {
	logger.InitLog("fatal")
	if os.Args[1] == "load" {
		load(os.Args[2:])
	} else {
		runCases(os.Args[2], os.Args[3], os.Args[4])
	}
}

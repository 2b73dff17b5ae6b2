// Command openapi prints the OpenAPI description of /api/v1, from which make ui generates the web UI's
// types.
package main

import (
	"log"
	"os"

	"muster/ctld/http/rest"
)

func main() {
	description, err := rest.New(nil).OpenAPI()
	if err == nil {
		_, err = os.Stdout.Write(description)
	}
	if err != nil {
		log.Fatal(err)
	}
}

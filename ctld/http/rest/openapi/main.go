// Command openapi prints the OpenAPI description of /api/v1, which make generate writes to api/v1/openapi.json.
package main

import (
	"log"
	"os"

	"muster/ctld/http/rest"
)

func main() {
	description, err := rest.Description()
	if err == nil {
		_, err = os.Stdout.Write(description)
	}
	if err != nil {
		log.Fatal(err)
	}
}

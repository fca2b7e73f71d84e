package takt_test

import (
	"flag"
	"log"
	"testing"

	takt "takt.example/sdk-clients/go"
)

var tour = flag.Bool("tour", false, "run the examples against the server of TAKT_ENDPOINT, in place of the tests")

func TestMain(m *testing.M) {
	if flag.Parse(); !*tour {
		m.Run()
		return
	}
	var err error
	if client, err = takt.New(takt.Config{}); err != nil {
		log.Fatal(err)
	}
	ExampleNew()
	ExampleError()
	ExampleClient_rules()
	ExampleClient_DryRun()
	ExampleItems()
	ExampleClient_Watch()
}

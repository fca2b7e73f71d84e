package main

import (
	"context"
	"fmt"
	takt "takt.example/sdk-clients/go"
)

func main() {
	client, err := takt.New(takt.Config{})
	if err != nil {
		panic(err)
	}
	fmt.Println(client.Tenant.ListTenants(context.Background(), nil))
}

package takt

import (
	"context"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// ListRequest is a request for one page of a list.
type ListRequest interface {
	proto.Message
	GetPageToken() string
}

// ListResponse is a page of a list.
type ListResponse interface {
	GetNextPageToken() string
}

// Items iterates over all items of a list and fetches each page when it is needed. Iteration stops after an error.
// The request may be nil, and is not modified.
//
//	takt.Items(ctx, client.Tenant.ListTenants, nil, (*adminv1.ListTenantsResponse).GetTenants)
func Items[Request ListRequest, Page ListResponse, Item any](
	ctx context.Context,
	list func(context.Context, Request, ...grpc.CallOption) (Page, error),
	request Request,
	items func(Page) []Item,
) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		request := clone(request)
		message := request.ProtoReflect()
		token := message.Descriptor().Fields().ByName("page_token")
		for {
			page, err := list(ctx, request)
			if err != nil {
				var none Item
				yield(none, err)
				return
			}
			for _, item := range items(page) {
				if !yield(item, nil) {
					return
				}
			}
			if page.GetNextPageToken() == "" {
				return
			}
			message.Set(token, protoreflect.ValueOfString(page.GetNextPageToken()))
		}
	}
}

// clone is a copy that can be written to, also of nil.
func clone[Message proto.Message](message Message) Message {
	fresh := message.ProtoReflect().New().Interface()
	proto.Merge(fresh, message)
	return fresh.(Message)
}

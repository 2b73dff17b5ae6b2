package rest

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
)

type destinationInput struct{ Body v1.DestinationSettings }

type destinationOutput struct{ Body v1.Destination }

func registerDestination(spec huma.API) {
	register(spec, huma.Operation{
		OperationID: "getDestination", Method: http.MethodGet, Path: "/destination", Summary: "Describe where the caller gets messages",
	}, getDestination)
	register(spec, huma.Operation{
		OperationID: "setDestination", Method: http.MethodPut, Path: "/destination", Summary: "Choose where the caller gets messages",
	}, setDestination)
	register(spec, huma.Operation{
		OperationID: "testDestination", Method: http.MethodPost, Path: "/destination/test", DefaultStatus: http.StatusAccepted,
		Summary: "Queue a test message", Description: "Its outcome is in the destination once testing is false.",
	}, testDestination)
	register(spec, huma.Operation{
		OperationID: "deleteDestination", Method: http.MethodDelete, Path: "/destination", Summary: "Delete the caller's destination",
	}, deleteDestination)
}

func getDestination(ctx context.Context, _ *struct{}) (*destinationOutput, error) {
	var reply api.DestinationReply
	err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodDestination, nil, &reply)
	return &destinationOutput{Body: convert.Destination(&reply)}, err
}

func setDestination(ctx context.Context, in *destinationInput) (*destinationOutput, error) {
	request, err := convert.DestinationRequest(&in.Body)
	if err != nil {
		return nil, err
	}
	return changeDestination(ctx, request)
}

func testDestination(ctx context.Context, _ *struct{}) (*destinationOutput, error) {
	return changeDestination(ctx, &api.DestinationRequest{Test: true})
}

func deleteDestination(ctx context.Context, _ *struct{}) (*struct{}, error) {
	_, err := changeDestination(ctx, &api.DestinationRequest{Delete: true})
	return nil, err
}

func changeDestination(ctx context.Context, request *api.DestinationRequest) (*destinationOutput, error) {
	var reply api.DestinationReply
	err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodChangeDestination, request, &reply)
	return &destinationOutput{Body: convert.Destination(&reply)}, err
}

package rpc

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// callError is the error of a call. Unlike gRPC's own, its text is fit for users.
type callError struct{ status *status.Status }

func (e callError) Error() string { return e.status.Message() }

// GRPCStatus keeps status.Code and status.Convert working.
func (e callError) GRPCStatus() *status.Status { return e.status }

// plainError removes gRPC's framing from the text of err. It returns nil, io.EOF and other errors without a status as they are.
func plainError(err error) error {
	if err == nil {
		return nil
	}
	s, ok := status.FromError(err)
	if !ok {
		return err
	}
	// gRPC keeps only the text of a connection's error.
	text := s.Message()
	if cause, err := strconv.Unquote(strings.TrimPrefix(text, "connection error: desc = ")); err == nil {
		text = cause
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "transport: "), "Error while dialing: ")
	return callError{status.New(s.Code(), text)}
}

func plainUnaryErrors(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return plainError(invoke(ctx, method, request, reply, conn, opts...))
}

func plainStreamErrors(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, opts...)
	if err != nil {
		return nil, plainError(err)
	}
	return plainStream{stream}, nil
}

// plainStream is a stream whose errors have passed through plainError.
type plainStream struct{ grpc.ClientStream }

func (s plainStream) SendMsg(m any) error { return plainError(s.ClientStream.SendMsg(m)) }
func (s plainStream) RecvMsg(m any) error { return plainError(s.ClientStream.RecvMsg(m)) }

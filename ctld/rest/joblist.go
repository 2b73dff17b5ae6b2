package rest

import "github.com/danielgtaylor/huma/v2"

func registerJobList(spec huma.API) {
	registerJobActions(spec)
}

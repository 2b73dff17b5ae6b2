package rest

import "github.com/danielgtaylor/huma/v2"

func registerJob(huma.API) {}

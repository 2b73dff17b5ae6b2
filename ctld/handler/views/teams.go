package views

import "muster/ctld/service"

func teamMethods() []service.Method { return nil }

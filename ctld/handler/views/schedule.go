package views

import "muster/ctld/service"

func scheduleMethods() []service.Method { return nil }

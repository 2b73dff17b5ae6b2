package views

import "muster/ctld/service"

func nodeMethods() []service.Method { return nil }

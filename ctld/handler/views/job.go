package views

import "muster/ctld/service"

func jobMethods() []service.Method { return nil }

package views

import "muster/ctld/service"

func overviewMethods() []service.Method { return nil }

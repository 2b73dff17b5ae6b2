package views

import "muster/ctld/service"

func incidentMethods() []service.Method { return nil }

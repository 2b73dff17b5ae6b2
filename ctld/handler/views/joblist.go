package views

import "muster/ctld/service"

func jobListMethods() []service.Method { return nil }

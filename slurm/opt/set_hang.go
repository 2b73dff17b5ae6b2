package opt

// checkHangDetection checks --hang-timeout, --progress and --startup-timeout against the other options.
func (o *Options) checkHangDetection() error {
	if o.set["progress"] != Unset && o.Job.Recovery.HangTimeout == 0 {
		return &Error{Code: 1, Text: "--progress requires --hang-timeout"}
	}
	if err := o.Job.ValidateHangDetection(); err != nil {
		return &Error{Code: 1, Text: err.Error()}
	}
	return nil
}

package api

import (
	"bytes"
	"reflect"
	"testing"
)

func TestSendBackupPart_FragmentsLargePart(t *testing.T) {
	want := []*BackupPart{
		{Kind: BackupLedger, First: 7, List: []BackupRecord{{Data: bytes.Repeat([]byte("abc"), MaxFrame/2)}}},
		{Kind: BackupState, Data: []byte("state")},
	}
	var decoder BackupDecoder
	var got []*BackupPart
	for _, p := range want {
		err := SendBackupPart(p, func(chunk []byte) error {
			if len(chunk) >= MaxFrame {
				t.Errorf("chunk of %d bytes exceeds a frame", len(chunk))
			}
			p, err := decoder.Decode(chunk)
			if p != nil {
				got = append(got, p)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %d parts that differ from the %d sent", len(got), len(want))
	}
}

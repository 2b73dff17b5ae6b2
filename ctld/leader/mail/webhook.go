package mail

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"muster/internal/english"
	"muster/job"
)

// maxWebhookBytes bounds the text for a webhook. ntfy turns more than 4,096 bytes into an attachment.
const maxWebhookBytes = 3400

// zeroWidthSpace breaks up a sequence that a service has no escape for, without changing how it looks.
const zeroWidthSpace = "\u200b"

type object = map[string]any

// webhookRequest returns the headers and the body that make a service show printable text as it is. A job chooses much of
// that text, which must neither mention anyone nor become markup.
func webhookRequest(medium job.Medium, subject, text string) (http.Header, []byte, error) {
	text = english.Truncate(strings.TrimRight(text, "\n"), maxWebhookBytes)
	var document object
	switch medium {
	case job.ByNtfy: // https://docs.ntfy.sh/publish/
		title := "=?UTF-8?B?" + base64.StdEncoding.EncodeToString([]byte(subject)) + "?=" // RFC 2047
		return http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "Title": {title}}, []byte(text), nil
	case job.BySlack:
		document = slackMessage(subject + "\n" + text)
	case job.ByTeams:
		document = teamsMessage(subject, text)
	default:
		return nil, nil, fmt.Errorf("destinations of kind %d have no webhook", medium)
	}
	body, err := json.Marshal(document)
	return http.Header{"Content-Type": {"application/json"}}, body, err
}

// slackMessage follows https://api.slack.com/reference/surfaces/formatting, where mentions and links need angle brackets.
// Other services that accept this format take a bare @name for a mention.
func slackMessage(text string) object {
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@"+zeroWidthSpace)
	return object{"text": escape.Replace(text), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false}
}

// teamsMessage returns an Adaptive Card. Unlike a TextBlock, a TextRun has no Markdown, but it does expand {{DATE(...)}}.
// A mention would need an entry in the card's msteams.entities.
func teamsMessage(subject, text string) object {
	paragraph := func(line string, run object) object {
		run["type"] = "TextRun"
		run["text"] = strings.ReplaceAll(line, "{", "{"+zeroWidthSpace)
		return object{"type": "RichTextBlock", "spacing": "none", "inlines": []object{run}}
	}
	body := []object{paragraph(subject, object{"weight": "bolder"})}
	for line := range strings.SplitSeq(text, "\n") {
		if line != "" {
			body = append(body, paragraph(line, object{"fontType": "monospace"}))
		}
	}
	card := object{"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2", "body": body}
	return object{"type": "message", "attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}}}
}

package alerts

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"conformance/harness/process"
)

// scrape is what Prometheus would store of one target at one moment.
type scrape struct {
	at time.Time
	// samples are by series, such as `up{job="meridian",instance="target"}`.
	samples map[string]sample
}

type sample struct {
	name  string
	value float64
	// counts is true for a counter and for the parts of a histogram.
	counts bool
}

const targetLabels = `job="meridian",instance="target"`

// take scrapes the process at a URL. As in Prometheus, a failure gives only the series `up`, with the value 0.
func take(ctx context.Context, url string) (scrape, error) {
	page, err := fetch(ctx, url+"/metrics")
	if err != nil {
		return parse("up 0\n", time.Now())
	}
	return parse(page+"up 1\n", time.Now())
}

func fetch(ctx context.Context, url string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(10*time.Second))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	page, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, response.Status)
	}
	return string(page), err
}

// parse reads Prometheus' text format, and adds the labels of the target.
func parse(page string, at time.Time) (scrape, error) {
	found := scrape{at: at, samples: map[string]sample{}}
	var family, kind string
	for line := range strings.Lines(page) {
		words := strings.Fields(line)
		if len(words) == 4 && words[1] == "TYPE" {
			family, kind = words[2], words[3]
		}
		if len(words) == 0 || words[0] == "#" {
			continue
		}

		last := words[len(words)-1]
		value, err := strconv.ParseFloat(last, 64)
		if err != nil {
			return found, fmt.Errorf("the line %q of a scrape: %w", line, err)
		}
		series := strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(line), last))
		name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
		counts := strings.HasPrefix(name, family) && (kind == "counter" || kind == "histogram")
		labels = strings.TrimSuffix(targetLabels+","+labels, ",")
		found.samples[name+"{"+labels+"}"] = sample{name: name, value: value, counts: counts}
	}
	return found, nil
}

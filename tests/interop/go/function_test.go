package interop

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// invoke says what a function answers, which kind of error it has, and the end of its log.
func invoke(t *testing.T, function, event string) (map[string]any, string, string) {
	t.Helper()
	url := os.Getenv("LEVADA_OPEN_ENDPOINT") + "/2015-03-31/functions/" + function + "/invocations"
	request := must[*http.Request](t)(http.NewRequest("POST", url, strings.NewReader(event)))
	request.Header.Set("X-Amz-Log-Type", "Tail")
	response := must[*http.Response](t)(http.DefaultClient.Do(request))
	defer response.Body.Close()
	body := must[[]byte](t)(io.ReadAll(response.Body))
	var answer map[string]any
	if err := json.Unmarshal(body, &answer); err != nil || response.StatusCode != 200 {
		t.Fatal(response.Status, string(body))
	}
	log := must[[]byte](t)(base64.StdEncoding.DecodeString(response.Header.Get("X-Amz-Log-Result")))
	return answer, response.Header.Get("X-Amz-Function-Error"), string(log)
}

func TestFunctionOfAwsLambdaGo(t *testing.T) {
	levada := os.Getenv("LEVADA_BIN")
	if levada == "" {
		t.Skip("LEVADA_BIN names no program to run functions by")
	}
	function, name := filepath.Join(t.TempDir(), "function"), name(t)
	if said, err := exec.Command("go", "build", "-o", function, "./function").CombinedOutput(); err != nil {
		t.Fatal(err, string(said))
	}
	running := exec.Command(levada, "functions", "run", name, "--endpoint", os.Getenv("LEVADA_OPEN_ENDPOINT"),
		"--concurrency", "1", "--timeout", "60", "--", function)
	running.Stdout, running.Stderr = os.Stdout, os.Stderr
	if err := running.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = running.Process.Signal(os.Interrupt)
		if err := running.Wait(); err != nil {
			t.Error(err)
		}
	}()
	awaitFunction(t, name)

	answer, kind, log := invoke(t, name, `{"name":"Ana"}`)
	if kind != "" || answer["greeting"] != "good day, Ana" {
		t.Fatal(answer, kind)
	}
	request := answer["request"].(string)
	if !strings.Contains(log, "START RequestId: "+request) || !strings.Contains(log, "\nasked by Ana\n") {
		t.Fatal(log)
	}
	answer, kind, _ = invoke(t, name, `{}`)
	if kind != "Unhandled" || answer["errorMessage"] != "who is there?" {
		t.Fatal(answer, kind)
	}
}

// awaitFunction returns once the broker knows the function.
func awaitFunction(t *testing.T, name string) {
	t.Helper()
	url := os.Getenv("LEVADA_OPEN_ENDPOINT") + "/2015-03-31/functions/" + name
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		response := must[*http.Response](t)(http.Get(url))
		response.Body.Close()
		if response.StatusCode == 200 {
			return
		}
	}
	t.Fatal("nobody runs ", name)
}

# Prints the spans that Levada exports.
receivers:
  otlp:
    protocols:
      http:
        endpoint: 127.0.0.1:${env:PORT:-4318}
exporters:
  debug:
    verbosity: detailed
service:
  pipelines:
    traces:
      receivers: [otlp]
      exporters: [debug]
  telemetry:
    metrics:
      level: none

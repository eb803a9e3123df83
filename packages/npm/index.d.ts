/** A single Levada node on a free loopback port. */
export interface Broker {
  /** The endpoint URL: `http://127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** Configuration for an AWS SDK client: `new SQSClient(broker.options)`. */
  readonly options: {
    endpoint: string;
    region: string;
    credentials: { accessKeyId: string; secretAccessKey: string };
  };
  /** Environment variables that point an AWS SDK in another process at this broker. */
  readonly environment: Record<string, string>;
  /** Stops the node and deletes its data, unless `directory` was specified. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface Settings {
  /** The data directory. Defaults to a temporary directory that is deleted when the node stops. */
  directory?: string;
  /** Environment variables for the node, such as `{ LEVADA_LOG: "debug" }`. */
  environment?: Record<string, string>;
}

/** Starts a node, and resolves when it is ready for requests. */
export function start(settings?: Settings): Promise<Broker>;

// The Lambda runtime client for Node.js. It loads CommonJS and ES modules, and calls async and callback handlers.

"use strict";

const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { pathToFileURL, urlToHttpOptions } = require("node:url");
const { format, types } = require("node:util");
/** @type {any} */
const Module = require("node:module");

/** @typedef {{headers: Record<string, string>, body: string}} Response */

const env = /** @type {Record<string, string>} */ ({ ...process.env });
// AWS rewrote its client for Node.js 24. That one also finds default exports, uses every return value, and reports errors differently.
const isRewrittenClient = Number(/\d+/.exec(env.AWS_EXECUTION_ENV)) >= 24;

/** @type {string | undefined} */
let requestId;

/** Unlike `String`, this also accepts an object without a prototype. @param {unknown} value */
function toText(value) {
  try {
    return String(value);
  } catch {
    return format("%o", value);
  }
}

/** An error with one of Lambda's `Runtime.*` types. */
class RuntimeFault extends Error {
  /** @param {string} kind @param {unknown} cause */
  constructor(kind, cause) {
    super(cause === undefined ? "" : toText(cause));
    this.name = `Runtime.${kind}`;
    this.stack = `${this.name}: ${cause instanceof Error ? cause.stack : this.message}`;
  }
}

/** A connection to the function host, whose responses always have a Content-Length. Libraries that patch `http` do not affect it. */
class RuntimeApi {
  #socket;
  #chunks;

  constructor() {
    const [host, port] = env.AWS_LAMBDA_RUNTIME_API.split(":");
    this.#socket = net.connect(Number(port), host).setNoDelay().unref();
    this.#chunks = this.#socket[Symbol.asyncIterator]();
  }

  async #read() {
    const { value, done } = await this.#chunks.next();
    return done ? process.exit(1) : value;
  }

  /** @param {string} method @param {string} route @returns {Promise<Response>} */
  async request(method, route, body = "") {
    const head = `${method} /2018-06-01/runtime/${route} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${Buffer.byteLength(body)}`;
    this.#socket.ref().write(`${head}\r\n\r\n${body}`);
    let start = await this.#read();
    while (!start.includes("\r\n\r\n")) start = Buffer.concat([start, await this.#read()]);
    const headBytes = start.indexOf("\r\n\r\n");
    /** @type {string[]} */
    const lines = start.toString("utf8", 0, headBytes).split("\r\n").slice(1);
    const headers = Object.fromEntries(lines.map((line) => line.split(/: (.*)/s)));

    const chunks = [start.subarray(headBytes + 4)];
    let remaining = Number(headers["content-length"]) - chunks[0].length;
    while (remaining > 0) {
      const chunk = await this.#read();
      chunks.push(chunk);
      remaining -= chunk.length;
    }
    // The event loop must be able to become empty while a handler runs.
    this.#socket.unref();
    return { headers, body: Buffer.concat(chunks).toString() };
  }
}

/** Formats console output as Lambda does. The host joins lines that end in a carriage return. */
function patchConsole() {
  // Output must be in the pipe before the response is sent.
  for (const stream of [process.stdout, process.stderr]) Reflect.get(stream, "_handle")?.setBlocking(true);
  const levels = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];
  const threshold = levels.indexOf(env.AWS_LAMBDA_LOG_LEVEL?.toUpperCase());
  for (const method of ["log", ...levels.map((level) => level.toLowerCase())]) {
    const level = method === "log" ? "INFO" : method.toUpperCase();
    Reflect.set(console, method, (/** @type {unknown[]} */ ...values) => {
      if (levels.indexOf(level) < threshold) return;
      const text = format(...values).replace(/\r?\n/g, "\r");
      process.stdout.write(`${new Date().toISOString()}\t${requestId}\t${level}\t${text}\n`);
    });
  }
}

/** Redirects `require("/opt/...")` to the function's layers. */
function redirectLayerPaths() {
  const findPath = Module._findPath;
  Module._findPath = (/** @type {string} */ request, /** @type {unknown[]} */ ...rest) =>
    (request.startsWith("/opt/") && findPath(env.LAMBDA_LAYERS_ROOT + request.slice("/opt".length), ...rest)) ||
    findPath(request, ...rest);
}

/** Handlers of custom resources assume that their response URL uses HTTPS on port 443. Sends those requests to the node instead. */
function redirectStackResponses() {
  /** @type {any} */
  const https = require("node:https");
  const request = https.request;
  https.request = (/** @type {any} */ target, /** @type {any[]} */ ...rest) => {
    const isUrl = typeof target === "string" || target instanceof URL;
    const options = isUrl ? urlToHttpOptions(new URL(target)) : target;
    if (!options?.path?.startsWith("/_levada/stack-responses/")) return request(target, ...rest);
    const { protocol, hostname, port } = urlToHttpOptions(new URL(env.AWS_ENDPOINT_URL));
    const overrides = typeof rest[0] === "object" ? rest.shift() : {};
    const send = protocol === "https:" ? request : require("node:http").request;
    return send({ ...options, ...overrides, protocol, hostname, port, agent: undefined }, ...rest);
  };
  Module.syncBuiltinESMExports();
}

let hasImportHook = false;

/** Lets `import` find the packages of layers. The hook starts a thread, which most CommonJS functions do not need. */
function registerImportHook() {
  if (!hasImportHook) Module.register?.("./node_resolve.mjs", pathToFileURL(__filename));
  hasImportHook = true;
}

/** Registers the hook when a CommonJS file may import a package. The AWS SDK imports only its own dependencies. */
function watchDynamicImports() {
  const compile = Module.prototype._compile;
  Module.prototype._compile = function (/** @type {string} */ source, /** @type {string} */ file, /** @type {unknown[]} */ ...rest) {
    if (!hasImportHook && !/node_modules\/@(aws|smithy)/.test(file) && /\bimport\((?!["']node:)/.test(source)) registerImportHook();
    return compile.call(this, source, file, ...rest);
  };
}

/** @param {string} directory @returns {boolean} Whether the nearest package.json declares ES modules. */
function isModulePackage(directory) {
  if (path.basename(directory) === "node_modules") return false;
  const manifest = path.join(directory, "package.json");
  if (!fs.existsSync(manifest)) return directory !== path.dirname(directory) && isModulePackage(path.dirname(directory));
  try {
    return JSON.parse(fs.readFileSync(manifest, "utf8")).type === "module";
  } catch {
    // Node.js reports the invalid file when it loads the module.
    return false;
  }
}

/** @param {string} candidate @returns {string | undefined} The file itself, or the entry point of a directory. */
function findEntryPoint(candidate) {
  try {
    return fs.existsSync(candidate) ? require.resolve(candidate) : undefined;
  } catch {
    return undefined;
  }
}

/** Loads a directory or file of the package, or else a module that `require` finds. @param {string} directory @param {string} name */
async function loadModule(directory, name) {
  const stem = path.join(directory, name) || ".";
  const translated = stem.replace(/^\/opt(?=\/)/, env.LAMBDA_LAYERS_ROOT).replace(/^\/var\/task(?=\/)/, env.LAMBDA_TASK_ROOT);
  const candidates = [translated, stem].flatMap((base) => ["", ".js", ".mjs", ".cjs"].map((extension) => path.resolve(base) + extension));
  const file = candidates.map(findEntryPoint).find(Boolean);
  if (!file) return require(require.resolve(name, { paths: [path.resolve(), path.resolve(path.dirname(translated))] }));
  const isEsm = file.endsWith(".mjs") || (file.endsWith(".js") && isModulePackage(path.dirname(file)));
  if (isEsm) registerImportHook();
  return isEsm ? import(pathToFileURL(file).href) : require(file);
}

/** @param {any} exported @param {string[]} properties */
function findExport(exported, properties) {
  const below = (/** @type {any} */ root) => properties.reduce((parent, key) => parent?.[key], root);
  return below(exported) ?? (isRewrittenClient ? below(exported?.default) : undefined);
}

/** @param {string} name @returns {Promise<Function>} */
async function loadHandler(name) {
  if (name.includes("..")) {
    const advice = "Use absolute paths when specifying root directories in handler names.";
    throw new RuntimeFault("MalformedHandlerName", `'${name}' is not a valid handler name. ${advice}`);
  }
  const [file, ...properties] = path.basename(name).split(".");
  if (properties.length === 0) throw new RuntimeFault("MalformedHandlerName", "Bad handler");
  const exported = await loadModule(path.dirname(name), file).catch((error) => {
    if (error instanceof SyntaxError) throw new RuntimeFault("UserCodeSyntaxError", error);
    throw error?.code === "MODULE_NOT_FOUND" ? new RuntimeFault("ImportModuleError", error) : error;
  });
  const handler = findExport(exported, properties);
  if (typeof handler !== "function") {
    throw new RuntimeFault("HandlerNotFound", `${name} is ${handler ? "not a function" : "undefined or not exported"}`);
  }
  return handler;
}

/** The context without its callbacks. @param {Record<string, string>} headers */
function createContext(headers) {
  const clientContext = headers["lambda-runtime-client-context"];
  return {
    awsRequestId: requestId,
    invokedFunctionArn: headers["lambda-runtime-invoked-function-arn"],
    functionName: env.AWS_LAMBDA_FUNCTION_NAME,
    functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
    memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
    logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
    logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
    clientContext: clientContext && JSON.parse(clientContext),
    getRemainingTimeInMillis: () => Number(headers["lambda-runtime-deadline-ms"]) - Date.now(),
  };
}

/** @param {Function} handler @param {Response} invocation @returns {Promise<unknown>} */
function invoke(handler, { headers, body }) {
  let onEmptyLoop = () => {};
  const listener = () => onEmptyLoop();
  process.once("beforeExit", listener);
  return new Promise((resolve, reject) => {
    const failUnsettled = () => reject(new RuntimeFault("NodeJsExit", "The event loop became empty before the handler's promise was settled"));
    process.env._X_AMZN_TRACE_ID = String(headers["lambda-runtime-trace-id"] ?? "");
    onEmptyLoop = () => resolve(null);
    /** @param {unknown} error @param {unknown} [result] */
    const done = (error, result) => (error === null || error === undefined ? resolve(result) : reject(error));
    const fail = (/** @type {unknown} */ error) => reject(isRewrittenClient ? error : (error ?? "handled"));
    const context = { ...createContext(headers), callbackWaitsForEmptyEventLoop: true, done, succeed: resolve, fail };
    /** @type {(() => void) | undefined} */
    let firstCallback;
    /** @type {typeof done} */
    const callback = (error, result) => {
      onEmptyLoop = firstCallback ??= () => done(error, result);
      if ((error !== null && error !== undefined) || !context.callbackWaitsForEmptyEventLoop) firstCallback();
    };
    try {
      const returned = handler(JSON.parse(body), context, callback);
      if (typeof returned?.then !== "function") {
        if (isRewrittenClient && returned !== undefined && handler.length < 3) resolve(returned);
        return;
      }
      if (!firstCallback) onEmptyLoop = failUnsettled;
      // The first outcome wins.
      const unlessCalledBack = (/** @type {Function} */ settle) => (/** @type {unknown} */ value) => (firstCallback ?? settle)(value);
      returned.then(unlessCalledBack(resolve), unlessCalledBack(fail));
    } catch (error) {
      (isRewrittenClient ? reject : callback)(error);
    }
  }).finally(() => process.off("beforeExit", listener));
}

/** @param {unknown} result */
function encodeResponse(result) {
  try {
    return JSON.stringify(result) ?? "null";
  } catch {
    const message = "Unable to stringify response body";
    throw isRewrittenClient ? new RuntimeFault("JSONStringifyError", message) : new Error(message);
  }
}

/** The response to a thrown or rejected value, which can be anything. @param {any} error */
function errorPayload(error) {
  const clean = (/** @type {string | undefined} */ text) => text?.replaceAll("\x7F", "%7F");
  try {
    const hasMembers = () => ["name", "message", "stack"].every((key) => error[key] && typeof error[key] === "string");
    if (isRewrittenClient ? error instanceof Error : types.isNativeError(error) || hasMembers()) {
      const trace = isRewrittenClient ? (clean(error.stack)?.split("\n") ?? []) : error.stack.replaceAll("\x7F", "%7F").split("\n");
      return { errorType: clean(error.name), errorMessage: clean(error.message), trace };
    }
    return { errorType: typeof error, errorMessage: isRewrittenClient ? String(error) : error.toString(), trace: [] };
  } catch {
    const errorMessage = "callback called with Error argument, but there was a problem while retrieving one or more of its message, name, and stack";
    return { errorType: "handled", errorMessage, trace: isRewrittenClient ? [] : undefined };
  }
}

/** Logs an error with its own properties, and returns its payload. @param {string} title @param {unknown} error */
function describeError(title, error) {
  const payload = errorPayload(error);
  const { trace: stack, ...summary } = payload;
  try {
    console.error(`${title} \t${JSON.stringify({ ...summary, ...(typeof error === "object" && error), stack })}`);
  } catch {
    // Its properties are circular, contain a BigInt or cannot be read.
    console.error(`${title} \t${JSON.stringify({ ...summary, stack })}`);
  }
  return JSON.stringify(payload);
}

let isCrashing = false;

/** Fails the initialization or the current invocation, and exits. @param {unknown} error */
function crash(error) {
  if (isCrashing) return;
  isCrashing = true;
  const route = requestId ? `invocation/${requestId}/error` : "init/error";
  new RuntimeApi().request("POST", route, describeError("Uncaught Exception", error)).finally(() => process.exit(1));
}

async function main() {
  patchConsole();
  redirectLayerPaths();
  watchDynamicImports();
  redirectStackResponses();
  process.on("uncaughtException", crash);
  process.on("unhandledRejection", (reason) => crash(new RuntimeFault("UnhandledPromiseRejection", reason)));
  const api = new RuntimeApi();
  const handler = await loadHandler(env._HANDLER);
  for (;;) {
    if (isCrashing) return;
    const invocation = await api.request("GET", "invocation/next");
    requestId = invocation.headers["lambda-runtime-aws-request-id"];
    const [outcome, payload] = await invoke(handler, invocation)
      .then((result) => ["response", encodeResponse(result)])
      .catch((error) => ["error", describeError("Invoke Error", error)]);
    await api.request("POST", `invocation/${requestId}/${outcome}`, payload);
  }
}

main().catch(crash);

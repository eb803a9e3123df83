// A module hook that lets `import` find packages in layers and in NODE_PATH, as it does on AWS.

import { delimiter } from "node:path";
import { pathToFileURL } from "node:url";

const { LAMBDA_LAYERS_ROOT, NODE_PATH = "" } = process.env;

/** @type {import("node:module").ResolveHook} */
export async function resolve(specifier, context, nextResolve) {
  if (specifier.startsWith("/opt/") && LAMBDA_LAYERS_ROOT) {
    const inLayers = pathToFileURL(LAMBDA_LAYERS_ROOT + specifier.slice("/opt".length));
    return nextResolve(inLayers.href, context);
  }
  const directories = specifier.startsWith(".") ? [] : NODE_PATH.split(delimiter);
  let firstError;
  for (const parentURL of [context.parentURL, ...directories.map((path) => pathToFileURL(path).href)]) {
    try {
      return await nextResolve(specifier, { ...context, parentURL });
    } catch (error) {
      firstError ??= error;
    }
  }
  throw firstError;
}

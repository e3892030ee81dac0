/**
 * The adapter for `dockerode`, which is loaded on first use.
 *
 * The library eagerly loads an SSH client and gRPC with its protocol compiler, for remote engines and builds. swarmd
 * uses neither, and they cost memory and startup time, so they are replaced by empty modules while it loads.
 * @see docs/internals/adr/0013-dockerode-in-parts.md
 */
import { Agent } from 'node:http';
import { createRequire, registerHooks } from 'node:module';
import { inspect } from 'node:util';
import type Dockerode from 'dockerode';

/** Packages that the library loads eagerly but uses only for SSH and builds. */
export const unusedPackages: readonly string[] = ['ssh2', '@grpc/grpc-js', '@grpc/proto-loader'];
const EMPTY = 'swarmd:unused';

type Library = new (options: Dockerode.DockerOptions) => Dockerode;

let library: Library | null = null;

/**
 * Creates an engine client. One for `changes` opens a new connection per request: an engine that is shutting down
 * refuses new connections but still serves open ones, and a container started then fails, or leaks a mount that
 * prevents its removal.
 */
export function engineClient(options: Dockerode.DockerOptions, use: 'reads' | 'changes'): Dockerode {
  library ??= load();
  if (use === 'reads') return new library(options);
  // The library always deep-inspects each request's options for its debug log; keep it out of the agent's sockets.
  const agent = Object.assign(new Agent({ keepAlive: false }), { [inspect.custom]: () => 'Agent' });
  return new library({ ...options, agent } as Dockerode.DockerOptions);
}

function load(): Library {
  const isOfLibrary = (parent: string | undefined): boolean =>
    parent !== undefined && /[\\/](?:dockerode|docker-modem)[\\/]lib[\\/]/.test(parent);
  const hooks = registerHooks({
    resolve: (name, context, next) =>
      unusedPackages.includes(name) && isOfLibrary(context.parentURL)
        ? { url: EMPTY, format: 'commonjs', shortCircuit: true }
        : next(name, context),
    load: (url, context, next) =>
      url === EMPTY ? { format: 'commonjs', source: '', shortCircuit: true } : next(url, context),
  });
  try {
    return createRequire(import.meta.url)('dockerode') as Library;
  } finally {
    hooks.deregister();
  }
}

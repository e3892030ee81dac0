/**
 * The one door to `dockerode`, loaded with the first engine and without what swarmd never calls.
 *
 * The library loads an SSH client and gRPC with its protocol compiler, for engines reached by SSH and for builds. They cost
 * memory and time at the start of every daemon. Empty modules stand for them while it is loaded.
 * @see docs/adr/0013-dockerode-in-parts.md
 */
import { Agent } from 'node:http';
import { createRequire, registerHooks } from 'node:module';
import { inspect } from 'node:util';
import type Dockerode from 'dockerode';

/** Packages that the library loads at once and uses for SSH and builds alone. */
export const unusedPackages: readonly string[] = ['ssh2', '@grpc/grpc-js', '@grpc/proto-loader'];
const EMPTY = 'swarmd:unused';

type Library = new (options: Dockerode.DockerOptions) => Dockerode;

let library: Library | null = null;

/**
 * A client of the engine that `options` lead to. One for `changes` opens a connection a request: an engine that is ending
 * refuses new connections but serves those it has, and a container started then fails, or leaves a mount behind that
 * keeps it from ever being removed.
 */
export function engineClient(options: Dockerode.DockerOptions, use: 'reads' | 'changes'): Dockerode {
  library ??= load();
  if (use === 'reads') return new library(options);
  // The library prints the options of every request in full depth, wanted or not: that must not walk the agent's sockets.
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

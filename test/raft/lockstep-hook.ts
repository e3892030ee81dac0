/** For `node --import`: makes every importer of the consensus core get the pair of cores in `lockstep.ts`. */
import { registerHooks } from 'node:module';

const lockstep = new URL('lockstep.ts', import.meta.url).href;

registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context);
    const isCore = resolved.url.endsWith('/src/raft/core/node.ts') && context.parentURL !== lockstep;
    return isCore ? { ...resolved, url: lockstep } : resolved;
  },
});

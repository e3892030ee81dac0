/**
 * Compares swarmd's build contexts with BuildKit's for generated `.dockerignore` files, 40 in each build.
 *
 * `npm run test:slow -- dockerignore [--seeds 50] [--first 1]`. It needs root, an engine and buildx.
 */
import { parseArgs } from 'node:util';
import { errorMessage } from '../../../src/base/errors.ts';
import { differencesFromBuildKit, generateDockerignores } from '../../e2e/lib/dockerignore.ts';
import { Engine } from '../../e2e/lib/engine.ts';
import { makeTestBed } from '../../e2e/lib/hosts.ts';

const { values } = parseArgs({
  options: { seeds: { type: 'string', default: '50' }, first: { type: 'string', default: '1' } },
});
const bed = await makeTestBed({ hosts: 1 });
try {
  const engine = new Engine(bed.hosts[0], []);
  await engine.start();
  for (let seed = Number(values.first); seed < Number(values.first) + Number(values.seeds); seed++) {
    const found = await differencesFromBuildKit(engine, generateDockerignores(seed, 40)).catch(
      (error: unknown) => [errorMessage(error)],
    );
    console.log(
      `seed ${seed}: ${found.length === 0 ? 'the same' : found.map((one) => `\n  ${JSON.stringify(one)}`).join('')}`,
    );
    if (found.length > 0) process.exitCode = 1;
  }
} finally {
  bed.remove();
}

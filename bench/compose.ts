/**
 * `up` of ten services beside `docker-compose`: the first, an unchanged one, and one after an edit of one service.
 *
 * `node bench/compose.ts [--runs 5] [--nodes 2]`. Needs root and Compose 5. Compose has one host, and every engine has
 * the image. Both wait until the services run; swarmd then monitors them, so it is also measured with `monitor: 0s`.
 * `SWARMD_TEST_BINARY` names the executable; the default is the checkout.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import type { ProjectModel } from '../test/projects/model.ts';
import { type Side, startSides } from '../test/projects/sides.ts';
import { loadStandIns } from '../test/projects/stand-ins.ts';
import { missingFor, thisMachine } from '../test/support/needs.ts';
import { canRunEngine, endOnSignals } from './lib/bed.ts';
import { msText, print, printHeading, printTable, ratioText, spreadOf } from './lib/results.ts';

const NAME = 'bench';
const SERVICES = 10;
const CASES = [
  { title: 'first', revision: '1' },
  { title: 'unchanged', revision: '1' },
  { title: 'after an edit', revision: '2' },
];

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '5' }, nodes: { type: 'string', default: '2' } },
});

function projectOf(revision: string, isMonitored = true): ProjectModel {
  const deploy = isMonitored ? {} : { update_config: { monitor: '0s' } };
  const services = Array.from({ length: SERVICES }, (_, index) => {
    const environment = { REVISION: index === 0 ? revision : '1' };
    return [`service${index}`, { image: 'example/service:1', environment, deploy }] as const;
  });
  return { name: NAME, services: Object.fromEntries(services) };
}

async function timeMs(side: Side, ...args: string[]): Promise<number> {
  const startedMs = performance.now();
  const { code, stderr } = await side.exec(NAME, args);
  if (code !== 0) throw new Error(`${args.join(' ')}: exit code ${code}\n${stderr}`);
  return performance.now() - startedMs;
}

async function measure(): Promise<void> {
  const bed = await makeTestBed({ hosts: 1 + Number(values.nodes) });
  try {
    const sides = await startSides(bed);
    await loadStandIns(projectOf('1'), sides.compose.engines[0], sides.swarmd.engines);
    const rows = CASES.map((one) => ({
      ...one,
      compose: [] as number[],
      swarmd: [] as number[],
      unmonitored: [] as number[],
    }));
    // Run 0 fills the caches, and does not count.
    for (let run = 0; run <= Number(values.runs); run++) {
      for (const name of ['compose', 'swarmd', 'unmonitored'] as const) {
        const side = name === 'compose' ? sides.compose : sides.swarmd;
        const directory = side.directoryOf(NAME);
        mkdirSync(directory, { recursive: true });
        for (const row of rows) {
          writeFileSync(
            join(directory, 'compose.yaml'),
            JSON.stringify(projectOf(row.revision, name !== 'unmonitored')),
          );
          const ms = await timeMs(side, 'up', '-d', '--wait');
          if (run > 0) row[name].push(ms);
        }
        await timeMs(side, 'down');
      }
    }
    printTable([
      ['up -d --wait', 'Compose', 'swarmd', 'ratio', 'with monitor: 0s', 'ratio'],
      ...rows.map((row) => {
        const compose = spreadOf(row.compose);
        const cells = [row.swarmd, row.unmonitored]
          .map(spreadOf)
          .flatMap((one) => [msText(one), ratioText(one, compose)]);
        return [row.title, msText(compose), ...cells];
      }),
    ]);
  } finally {
    bed.remove();
  }
}

endOnSignals();
printHeading(`${SERVICES} services under Compose, and under swarmd on ${values.nodes} nodes`);
const [missing] = missingFor('compose', thisMachine);
if (missing !== undefined) print(`NEEDS ${missing}`);
else if (canRunEngine('nothing is measured')) await measure();

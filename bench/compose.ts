/**
 * `up` of ten services beside `docker-compose`: the first, an unchanged one, and one after an edit of one service.
 *
 * `npm run bench -- compose [--runs 5] [--nodes 2]`. Needs root and Compose 5. Compose has one host, and
 * every engine has the image. Both wait until the services run; swarmd then monitors them, so it is also
 * measured with `monitor: 0s`. "Until it serves" ends when the edited service's published port first answers
 * with the new revision. `SWARMD_TEST_BINARY` names the executable; the default is the checkout.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import { type Side, startSides } from '../test/projects/sides.ts';
import { loadStandIns } from '../test/projects/stand-ins.ts';
import { missingFor, thisMachine } from '../test/support/needs.ts';
import { canRunEngine, endOnSignals } from './lib/bed.ts';
import { msText, print, printHeading, printTable, ratioText, spreadOf } from './lib/results.ts';

const NAME = 'bench';
const SERVICES = 10;
const IMAGE = 'example/service:1';
const PORT = 8080;
const SERVER = {
  init: true,
  entrypoint: ['/.stand-in/sh', '-c', 'echo $$REVISION >/index.html; exec /.stand-in/httpd -f -h /'],
  ports: [`${PORT}:80`],
};
/** Prints a line when it is ready, and then the time at which the URL first gives the text. */
const PROBE = `
const [url, text] = process.argv.slice(1);
const ask = () => fetch(url, { signal: AbortSignal.timeout(1000) }).then((one) => one.text()).catch(() => '');
await ask();
console.log('ready');
for (let attempt = 0; attempt < 3000; attempt++) {
  void ask().then((answer) => answer.trim() === text && (console.log(Date.now()), process.exit()));
  await new Promise((resolve) => setTimeout(resolve, 25));
}`;
const CASES = [
  { title: 'first', revision: '1' },
  { title: 'unchanged', revision: '1' },
  { title: 'after an edit', revision: '2' },
];

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '5' }, nodes: { type: 'string', default: '2' } },
});

function projectOf(revision: string, isMonitored: boolean): object {
  const deploy = isMonitored ? {} : { update_config: { monitor: '0s' } };
  const services = Array.from({ length: SERVICES }, (_, index) => {
    const server = { ...SERVER, environment: { REVISION: revision } };
    return [`service${index}`, { image: IMAGE, deploy, ...(index === 0 && server) }] as const;
  });
  return { name: NAME, services: Object.fromEntries(services) };
}

async function timeMs(side: Side, ...args: string[]): Promise<number> {
  const startedMs = performance.now();
  const { code, stderr } = await side.exec(NAME, args);
  if (code !== 0) throw new Error(`${args.join(' ')}: exit code ${code}\n${stderr}`);
  return performance.now() - startedMs;
}

/** Starts to poll the server. The result resolves to the time at which `revision` first answers. */
async function watchFor({ engines: [{ host }] }: Side, revision: string): Promise<() => Promise<number>> {
  const url = `http://${host.address}:${PORT}/`;
  const [program = '', ...args] = host.command([process.execPath, '-e', PROBE, url, revision]);
  const { stdout } = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const lines = createInterface(stdout)[Symbol.asyncIterator]();
  await lines.next();
  return async () => {
    const line = await lines.next();
    if (line.done === true) throw new Error(`${url} never served revision ${revision}`);
    return Number(line.value);
  };
}

async function measure(): Promise<void> {
  const bed = await makeTestBed({ hosts: 1 + Number(values.nodes) });
  try {
    const sides = await startSides(bed);
    await loadStandIns(
      { name: NAME, services: { all: { image: IMAGE } } },
      sides.compose.engines[0],
      sides.swarmd.engines,
    );
    const noTimes = (): Record<'compose' | 'swarmd' | 'unmonitored', number[]> => ({
      compose: [],
      swarmd: [],
      unmonitored: [],
    });
    const rows = CASES.map((one) => ({ ...one, ...noTimes() }));
    const served = { title: 'after an edit, until it serves', ...noTimes() };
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
          const servedAt = row === rows.at(-1) ? await watchFor(side, row.revision) : null;
          const startedAt = Date.now();
          const ms = await timeMs(side, 'up', '-d', '--wait');
          const servedMs = servedAt && (await servedAt()) - startedAt;
          if (run === 0) continue;
          row[name].push(ms);
          if (servedMs !== null) served[name].push(servedMs);
        }
        await timeMs(side, 'down');
      }
    }
    printTable([
      ['up -d --wait', 'Compose', 'swarmd', 'ratio', 'with monitor: 0s', 'ratio'],
      ...[...rows, served].map((row) => {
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

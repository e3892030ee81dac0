/** A message that advises a command which loses data says so, in the clause that has the command. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { abandonAdvice, fallbackAdvice } from '../../../src/model/placement/local-volumes.ts';
import { turnOffAdvice } from '../../../src/model/status/texts.ts';

const SOURCE = join(import.meta.dirname, '../../../src');
const RISKY =
  /["`: ]swarmd volume (?:abandon|failover|restore|accept|rm)\b|\$\{(?:restoreCommand|failoverCommand|comeback|accept\})/;
const ADMITS_LOSS = /\b(?:lose|loses|lost|delete|deletes|removes)\b|fallbackAdvice\(/;
/** Source text that names such a command without advising a loss. */
const HARMLESS = [
  // Comments, and the bare commands that messages are built from.
  /^\s*(?:\/\/|\/?\*)/,
  /^\s*(?:return |const accept = )?`"?swarmd volume /,
  // These restores replace no data.
  /restore --as"|to choose now, run|to give its data to a running task/,
  // What `volume rm` has left.
  /until "swarmd volume rm|\$\{until\('backups'\)\}/,
  // These prevent a loss.
  /Leave its former node off until|: 'bring that node back'\} first/,
];

function silentLosses(text: string): string[] {
  return text
    .split('\n')
    .filter((line) => RISKY.test(line) && !HARMLESS.some((pattern) => pattern.test(line)))
    .flatMap((line) => line.split('; '))
    .filter((clause) => RISKY.test(clause) && !ADMITS_LOSS.test(clause));
}

it('finds advice that hides a loss', () => {
  assert.equal(silentLosses('its node is lost; to go on, run "swarmd volume abandon data"').length, 1);
});

it('the shared remedies name their loss before their command', () => {
  assert.match(abandonAdvice(['data']), /lose all the data.*swarmd/);
  assert.match(fallbackAdvice('copy', 'swarmd volume failover data'), /lose newer writes.*swarmd/);
  assert.match(turnOffAdvice('node rm server2'), /corrupt the data.*swarmd/);
});

it('every remedy that loses data says so', () => {
  const found = globSync('**/*.{ts,tsx}', { cwd: SOURCE }).flatMap((file) =>
    silentLosses(readFileSync(join(SOURCE, file), 'utf8')).map((clause) => `${file}: ${clause.trim()}`),
  );
  assert.deepEqual(found, []);
});

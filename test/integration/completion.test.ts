/**
 * The completion scripts in the real shells, with a `swarmd` stub that prints given candidates and records what it
 * was asked.
 *
 * @needs shells
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';

const scripts = fileURLToPath(new URL('../../completions', import.meta.url));

/** Calls the function as readline does, and prints what it would offer. */
const BASH = `
source ${scripts}/swarmd.bash
COMP_LINE=$1 COMP_POINT=\${#1} COMP_WORDS=($1) COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
_swarmd
printf '%s\\n' "\${COMPREPLY[@]}"`;

/** Calls the function as the completion system does, with the built-in commands it ends in replaced. */
const ZSH = `
compdef() { :; }
_files() { print -l *(N); }
compadd() { print -l -- $values; }
source ${scripts}/swarmd.zsh
words=(\${=1}) CURRENT=$#words PREFIX=$words[-1]
if [[ $1 == *' ' ]]; then CURRENT=$(( $#words + 1 )) PREFIX=''; fi
_swarmd || true`;

const FISH = `source ${scripts}/swarmd.fish; complete -C "$argv[1]"`;

describe('completion scripts', () => {
  let directory: string;
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'swarmd-shells-'));
    writeFileSync(join(directory, 'swarmd'), '#!/bin/sh\nprintf "%s" "$2" > asked\ncat answer\n');
    chmodSync(join(directory, 'swarmd'), 0o755);
  });
  after(() => rmSync(directory, { recursive: true }));

  function offered(shell: string, line: string, answer: string): string[] {
    writeFileSync(join(directory, 'answer'), answer);
    const args: Readonly<Record<string, readonly string[]>> = {
      bash: ['--norc', '-c', BASH, 'bash', line],
      zsh: ['-f', '-c', ZSH, 'zsh', line],
      fish: ['--no-config', '-c', FISH, line],
    };
    const output = execFileSync(shell, args[shell] ?? [], {
      cwd: directory,
      encoding: 'utf8',
      env: { PATH: `${directory}:${process.env['PATH'] ?? ''}`, HOME: directory, TERM: 'dumb' },
    });
    assert.equal(readFileSync(join(directory, 'asked'), 'utf8'), line);
    return output.split('\n').filter((text) => text !== '');
  }

  for (const shell of ['bash', 'zsh', 'fish']) {
    it(`${shell} requests completions for the line and offers the results`, () => {
      const names = offered(shell, 'swarmd service inspect w', 'web\tservice\nworker\n');
      assert.deepEqual(
        names.map((name) => name.split('\t')[0]),
        ['web', 'worker'],
      );
      assert.ok(offered(shell, 'swarmd stack deploy -c ans', ':files\n').includes('answer'));
      assert.deepEqual(offered(shell, 'swarmd service inspect none', ''), []);
    });
  }

  it('bash offers only what follows the last equals sign, which is all that readline replaces', () => {
    assert.deepEqual(offered('bash', 'swarmd x --network=f', '--network=front\n'), ['front']);
  });
});

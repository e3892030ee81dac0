/**
 * Generated compose files mean to the loader what they mean to the real Compose. The generators leave out the forms
 * that docs/reference/compose.md lists as differences.
 *
 * @needs compose
 */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../src/base/errors.ts';
import { assertSameStack, composeConfig, loadProject, type Project } from './reference.ts';

const ENV = { SET: 'set value', EMPTY: '', DOLLAR: 'a$b' };
const RUNS = 16;

/** Texts by path. `compose.yml` and `override.yml` are merged, and `variables.env` is passed with `--env-file`. */
type Files = Readonly<Record<string, string>>;

function agreesOn(title: string, projects: fc.Arbitrary<Files>): void {
  test(title, async () => {
    let accepted = 0;
    const property = fc.property(projects, async (files) => {
      using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-compose-'));
      const at = (name: string): string => join(directory.path, name);
      for (const [name, text] of Object.entries(files)) {
        mkdirSync(dirname(at(name)), { recursive: true });
        writeFileSync(at(name), text);
      }
      const given = (name: string): string[] => (name in files ? [at(name)] : []);
      const project: Project = {
        files: [at('compose.yml'), ...given('override.yml')],
        envFiles: given('variables.env'),
        env: ENV,
      };
      const output = await composeConfig(project);
      if (output === null) return;
      accepted++;
      const plan = loadProject(project);
      if (plan instanceof SwarmdError) assert.fail(plan.message);
      assertSameStack(project, plan, output);
    });
    // Each run starts Compose, so shrinking would take minutes.
    await fc.assert(property, { numRuns: RUNS, endOnFailure: true });
    assert.ok(accepted >= RUNS / 4, `Compose accepted only ${accepted} of the projects`);
  });
}

const one = fc.constantFrom;
const some = <T>(item: fc.Arbitrary<T>, maxLength: number): fc.Arbitrary<T[]> =>
  fc.array(item, { minLength: 1, maxLength, size: 'max' });
const joined = (...parts: fc.Arbitrary<string>[]): fc.Arbitrary<string> =>
  fc.tuple(...parts).map((texts) => texts.join(''));
const run = (part: fc.Arbitrary<string>, maxLength: number): fc.Arbitrary<string> =>
  some(part, maxLength).map((texts) => texts.join(''));

/** Services `s0`, `s1`, ..., each with its lines. */
function services(bodies: readonly (readonly string[])[], image = 'image: x'): string {
  const blocks = bodies.map((lines, i) => [`  s${i}:`, image, ...lines].join('\n    '));
  return `services:\n${blocks.join('\n')}\n`;
}

const DECLARED = `volumes: {data: {}, logs: {}}
networks: {a: {}, b: {}}
secrets: {p: {environment: SET}, q: {environment: DOLLAR}}
`;

const variable = one('SET', 'EMPTY', 'UNSET', 'DOLLAR', 'A', 'B', 'COMPOSE_PROJECT_NAME');
const { template } = fc.letrec<{ template: string; part: string }>((tie) => ({
  template: run(tie('part'), 3),
  part: fc.oneof(
    { maxDepth: 2 },
    one('a', ' ', '-', ':', '$$', '$ ', '$1', '$(', 'é', '/'),
    variable.map((name) => `$${name}.`),
    variable.map((name) => `\${${name}}`),
    joined(one('${'), variable, one(':-', '-', ':+', '+'), tie('template'), one('}')),
  ),
}));

agreesOn(
  'interpolation',
  some(template, 60).map((values) => ({
    'compose.yml': services([['environment:', ...values.map((value, i) => `  V${i}: "${value}"`)]]),
  })),
);

const scalar = fc.oneof(
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }).map(String),
  joined(one('0', '1', '-12'), one('.'), one('5', '25', '01')),
  one('TRUE', 'False', 'yes', 'no', 'on', '~', 'null', '12:30', '1234e567', '1.2.3', '"1.10"', "'010'"),
);

agreesOn(
  'scalars',
  some(scalar, 60).map((values) => {
    const lines = values.map((value, i) => `  V${i}: ${value}`);
    return { 'compose.yml': services([['environment:', ...lines, 'labels:', ...lines]]) };
  }),
);

const words = one(
  'a',
  'b c',
  ' ',
  '#',
  ' #',
  '=',
  ':',
  'é',
  '$$',
  '$SET.',
  '${A}',
  '${B:-d}',
  '$UNSET.',
  '\\n',
  '\\\\',
  '\\$',
);
const envValue = fc.oneof(
  run(fc.oneof(words, one('a"', "a'")), 4),
  run(fc.oneof(words, one('\\"', "'", '\n', '\\t', '\\q')), 4).map((text) => `"${text}"`),
  run(fc.oneof(words, one("\\'", '"', '\n')), 4).map((text) => `'${text}'`),
  one(''),
);
const envName = one('A', 'B', 'SET', 'a.b', 'c-d', 'exported');
const envLine = fc.oneof(
  {
    weight: 6,
    arbitrary: joined(
      one('', 'export ', '  '),
      envName,
      one('=', ' = ', ': '),
      envValue,
      one('', ' ', ' # note'),
    ),
  },
  { weight: 1, arbitrary: one('', '# comment', 'SET', 'UNSET', 'export DOLLAR') },
);
const envFile = some(envLine, 6).map((lines) => `${lines.join('\n')}\n`);

agreesOn(
  'env files',
  fc.tuple(envFile, some(fc.tuple(envFile, envFile), 8)).map(([variables, pairs]) => ({
    'variables.env': variables,
    'compose.yml': services(
      pairs.map((_, i) => [`env_file: [${i}a.env, ${i}b.env]`, 'environment: {OWN: "${A-}", B: own}']),
    ),
    ...Object.fromEntries(
      pairs.flatMap(([a, b], i) => [
        [`${i}a.env`, a],
        [`${i}b.env`, b],
      ]),
    ),
  })),
);

const duration = run(joined(one('1', '30', '1.5', '100'), one('ms', 's', 'm', 'h', 'd', 'w')), 3);
const size = joined(one('64', '100', '7.5'), one('m', 'M', 'mb', 'MiB', ' MB', 'g', 'GB', 'e3k'));
const port = (n: number): fc.Arbitrary<string> =>
  joined(
    one('', `${n}1:`, `127.0.0.1:${n}1:`, `[::1]:${n}1:`, `0.0.0.0:${n}1:`),
    one(`${n}2`),
    one('', '/tcp', '/udp'),
  );
const volume = joined(
  one('data', './d', '../e/', '/abs', '~/h', '.', '.hidden'),
  one(':/t'),
  one('', ':ro', ':rw', ':ro,z'),
);
/** Without `restart`: Compose omits an empty one too, but its default is `no` and a service's is `always`. */
const UNSET_WHEN_EMPTY = ['platform', 'runtime', 'ipc', 'pid', 'network_mode', 'isolation'];
const argument = one(
  'a',
  '"b c"',
  "'d\\e'",
  'f\\ g',
  '""',
  '"h\\"i"',
  '"j\\nk"',
  '#l',
  '$$(m n)',
  '--o=p',
  '"q"r',
);

agreesOn(
  'ports, volumes, durations, sizes and commands',
  fc
    .tuple(
      ...Array.from({ length: 12 }, (_, i) =>
        fc.tuple(
          fc.oneof(port(100 + i), one(`2${i}10-2${i}12:3${i}10-3${i}12`)).map((text) => `ports: ["${text}"]`),
          volume.map((text) => `volumes: ["${text}", /anonymous]`),
          duration.map((text) => `stop_grace_period: ${text}`),
          duration.map((text) => `healthcheck: {test: x, interval: ${text}}`),
          size.map((text) => `mem_limit: ${text}`),
          size.map((text) => `shm_size: ${text}`),
          one('0440', '"440"', '"0400"', '256').map((text) => `secrets: [{source: p, mode: ${text}}]`),
          one(...UNSET_WHEN_EMPTY).map((key) => `${key}: \${EMPTY}`),
          some(argument, 4).map((texts) => `command: ${JSON.stringify(`run ${texts.join(' ')}`)}`),
        ),
      ),
    )
    .map((bodies) => ({ 'compose.yml': services(bodies) + DECLARED })),
);

/** For each key, values in each of its syntaxes that overlap with one another. */
const MERGED: Readonly<Record<string, readonly string[]>> = {
  command: ['a b', '[c]', 'null'],
  user: ['a', 'b'],
  environment: ['[A=1, B]', '{A: 2, C: 3}', '{A: null}', '["a:b"]', '{command: x, labels: y}'],
  env_file: ['one.env', '[two.env]', '[{path: one.env, required: false}]'],
  labels: ['[a=1, b]', '{a: 2, c: 3}'],
  volumes: ['["data:/a"]', '["./d:/a:ro", "logs:/b"]', '[{type: bind, source: rel, target: /b}]'],
  secrets: ['[p]', '[{source: p, target: other}]', '[{source: q, target: /run/secrets/p}]'],
  networks: ['[a]', '{a: {aliases: [x]}, b: null}', '{a: {aliases: [y]}}'],
  dns: ['192.0.2.1', '[192.0.2.2]'],
  tmpfs: ['/run', '["/run:size=1m", /tmp]'],
  extra_hosts: ['["h:192.0.2.1"]', '{h: 192.0.2.2, i: 192.0.2.3}'],
  cap_add: ['[NET_ADMIN]', '[SYS_TIME]'],
  sysctls: ['[net.core.somaxconn=1]', '{net.core.somaxconn: 2}'],
  devices: ['["/dev/a:/dev/x"]', '["/dev/b:/dev/x:r"]'],
  ulimits: ['{nofile: 1}', '{nofile: {soft: 2, hard: 3}, nproc: 4}'],
  logging: ['{driver: local, options: {a: b}}', '{driver: syslog}', '{options: {c: d}}'],
  healthcheck: ['{test: [CMD, a], retries: 2}', '{test: b}'],
  deploy: ['{replicas: 2, labels: [a=1]}', '{labels: {b: 2}}'],
  build: ['./app', '{context: ., args: [A=1]}', '{context: other, args: {B: 2}}'],
};
const layer = (...tags: string[]): fc.Arbitrary<string[]> =>
  fc
    .tuple(
      ...Object.entries(MERGED).map(([key, values]) => joined(one(`${key}: `), one(...tags), one(...values))),
    )
    .chain((lines) => fc.subarray(lines.filter((line) => !line.endsWith('!override null'))));
// `!override null` is left out: Compose reads it as the text "null".
const tagged = layer('', '', '', '', '!override ', '!reset ');
const layers = some(fc.tuple(layer(''), tagged), 8).map((pairs) => ({
  lower: pairs.map(([lines]) => lines),
  upper: pairs.map(([, lines]) => lines),
}));
const ENV_FILES = {
  'one.env': 'A=one\n',
  'two.env': 'A=two\nD=4\n',
  'sub/one.env': 'E=5\n',
  'sub/two.env': 'F=6\n',
};

agreesOn(
  'merged files and documents',
  fc.tuple(layers, fc.boolean()).map(([{ lower, upper }, isOneFile]): Files => {
    const [base, override] = [services(lower) + DECLARED, services(upper)];
    if (isOneFile) return { ...ENV_FILES, 'compose.yml': `${base}---\n${override}` };
    return { ...ENV_FILES, 'compose.yml': base, 'override.yml': override };
  }),
);

agreesOn(
  'extends and include',
  fc.tuple(layers, fc.boolean()).map(([{ lower, upper }, isIncluded]): Files => {
    const sub = { ...ENV_FILES, 'sub/base.yml': services(lower) + DECLARED };
    if (isIncluded)
      return { ...sub, 'compose.yml': 'include: [sub/base.yml]\n', 'override.yml': services(upper) };
    const extending = upper.map((lines, i) => [`extends: {file: sub/base.yml, service: s${i}}`, ...lines]);
    return { ...sub, 'compose.yml': services(extending, '') + DECLARED };
  }),
);

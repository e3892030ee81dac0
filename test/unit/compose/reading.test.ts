/** YAML as Docker's parser takes it, profiles, the project's name, and keys that no reader looks at. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { get, mapping, type Warnings } from '../../../src/stacks/compose/yaml/reader.ts';
import { parseYaml } from '../../../src/stacks/compose/yaml/tree.ts';
import { tracked, warnOfUnread, withEntry } from '../../../src/stacks/compose/yaml/unread.ts';
import type { ContainerSpec } from '../../../src/model/spec.ts';
import { load, type LoadOptions } from '../../support/fixtures/stack-files.ts';

function web(body: string, options?: LoadOptions): ContainerSpec {
  return (
    load(`services:\n  web:\n    image: x\n${body}\n`, options).services[0]?.task.container ?? assert.fail()
  );
}

describe('YAML', () => {
  it('may have any indentation inside brackets and quotes, and a comment right after them', () => {
    const { args, labels, user, env } = web(`    command: [
      "it's", it's, 'a ''['' b',# one ]
"x#y", x#y
    ]
    labels: {
\ta: "b
c"
}#two
    environment:
      - |
        A=[ "
        b
      - B=plain
        [ "text
    user: "1"#three`);
    assert.deepEqual(args, ["it's", "it's", "a '[' b", 'x#y', 'x#y']);
    assert.deepEqual([labels['a'], user, env], ['b c', '1', ['A=[ "\nb\n', 'B=plain [ "text']]);
  });

  it('keeps its line numbers after that, and with CR', () => {
    assert.throws(() => web('    command: [\n    a\n    ]\r    usr: a'), {
      message: /^compose\.yml:7: unknown key/,
    });
    assert.throws(() => web('    command: [a\n    user: b'), { message: /^compose\.yml:5: not valid YAML/ });
  });

  it('names what was copied along from a web page', () => {
    assert.throws(() => web('    user:\u00A0a\n    tty: true'), { message: /line 4 has a no-break space/ });
    assert.throws(() => load('```yaml\nservices: {}\n```'), { message: /remove the ``` lines/ });
  });

  it('may have several documents, which are merged and share anchors', () => {
    const { user, hostname } = web('    user: &u a\n---\n---\nservices: {web: {hostname: *u}}');
    assert.deepEqual([user, hostname], ['a', 'a']);
  });

  it('passes numbers on as they are written, and still reads them as numbers elsewhere', () => {
    const forms = [
      '1.10',
      '0123',
      '089',
      '+49',
      '1e3',
      '1_000',
      '0x1F',
      '0xFFFFFFFFFFFFFFFF',
      '.5',
      '-0',
      '1.',
    ];
    const values = forms.map((form, i) => `V${i.toString(16)}: ${form}`).join(', ');
    const container = web(
      `    x-values: &values {${values}}\n    environment: *values\n    labels: {<<: *values}\n    command: [${forms.join(', ')}]\n    oom_score_adj: 0x10`,
    );
    assert.deepEqual(
      container.env.map((entry) => entry.slice(3)),
      forms,
    );
    assert.deepEqual(
      forms.map((_, i) => container.labels[`V${i.toString(16)}`]),
      forms,
    );
    assert.deepEqual(container.args, forms);
    assert.equal(container.oomScoreAdj, 16);
  });

  it('keeps every digit, and a $ that begins no variable', () => {
    assert.deepEqual(web('    environment: {A: 1234567890123456789, B: "^/(a|b)($|/)", C: TRUE}').env, [
      'A=1234567890123456789',
      'B=^/(a|b)($|/)',
      'C=true',
    ]);
  });
});

describe('profiles', () => {
  const FILE = `services:
  web:
    image: x
    depends_on: {debug: {required: false}}
  debug: {image: x, profiles: [debug, dev], secrets: [key]}
  tool: {profiles: [tools], env_file: missing.env}
secrets: {key: {file: key}}
`;
  const files = { '/cwd/key': 'k' };
  const names = (options: LoadOptions): string[] => load(FILE, options).services.map(({ name }) => name);

  it('disable a service, with the secrets that only it uses, without checking it', () => {
    const { services, secrets, disabledServices, warnings } = load(FILE);
    assert.deepEqual([services.length, secrets, warnings], [1, [], []]);
    assert.deepEqual(disabledServices, ['stack_debug', 'stack_tool']);
  });

  it('are enabled by the caller, or else by COMPOSE_PROFILES', () => {
    assert.deepEqual(names({ files, env: { COMPOSE_PROFILES: 'x, dev' } }), ['stack_debug', 'stack_web']);
    assert.deepEqual(names({ profiles: ['x'], env: { COMPOSE_PROFILES: 'dev' } }), ['stack_web']);
    assert.throws(() => names({ files, profiles: ['*'] }), /services\.tool has no `image`/);
  });

  it('must enable what an enabled service requires', () => {
    for (const key of ['depends_on: [db]', 'depends_on: {db: }', 'links: ["db:a"]', 'pid: "service:db"'])
      assert.throws(() => web(`    ${key}\n  db: {image: x, profiles: [data]}`), {
        message: /^compose\.yml:4: .*"db" is disabled by its profiles; enable it with --profile data$/,
      });
  });
});

describe('the name of the stack', () => {
  it('is COMPOSE_PROJECT_NAME in the files', () => {
    const body = '    user: $COMPOSE_PROJECT_NAME\nname: ${N:-shop}';
    assert.deepEqual([web(body).user, web(body, { stack: null }).user], ['stack', 'shop']);
  });
});

describe('an included file', () => {
  const files = {
    '/cwd/db/compose.yml':
      'services: {db: {build: {target: t}, environment: [A], user: "${A:-none}"}}\nmodels: {a: b}',
    '/cwd/db/.env': 'A=1',
  };

  it('has its .env only if the caller reads such files, and warns otherwise', () => {
    const [unread, read] = [false, true].map((isProject) =>
      load('include: [db/compose.yml]', { files, isProject }),
    );
    assert.deepEqual(
      unread?.warnings.map(({ message }) => message),
      [
        '/cwd/db/.env defines A but is not read; name it in `env_file`',
        'ignored: models are not supported; remove the key',
      ],
    );
    const { env, user } = read?.services[0]?.task.container ?? assert.fail();
    assert.deepEqual([env, user, read?.builds[0]?.recipe.context], [['A=1'], '1', '/cwd/db']);
  });
});

describe('a key that no reader looks at', () => {
  it('is reported, also in a copy of its mapping', () => {
    const root = tracked(
      mapping(parseYaml('f', 'a: {b: 1, c: 2, d: , x-e: 3}\nf: {g: 4}') ?? assert.fail(), ''),
    );
    const a = mapping(get(root, 'a') ?? assert.fail(), 'a');
    get(withEntry(a, 'h', { mark: a.mark, value: a }), 'b');
    const warnings: Warnings = [];
    warnOfUnread(root, warnings);
    assert.deepEqual(
      warnings.map(({ line, key }) => `${line} ${key}`),
      ['1 a.c', '2 f'],
    );
  });

  it('is reported for a stack, unless it asks for what happens anyway', () => {
    const { warnings } = load(
      'services: {web: {image: x, expose: [80], healthcheck: {disable: true, retries: 2}}}',
    );
    assert.deepEqual(
      warnings.map(({ key }) => key),
      ['services.web.healthcheck.retries'],
    );
  });
});

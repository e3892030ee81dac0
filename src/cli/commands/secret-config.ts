/** `secret` and `config`: create, ls, inspect and rm. They differ only in that a secret's data is never shown. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { escapeValue } from '../../base/control-characters.ts';
import { systemErrorCode } from '../../base/errors.ts';
import { CONFIG_BYTES_MAX, SECRET_BYTES_MAX } from '../../model/defaults.ts';
import type { Config, Secret } from '../../model/objects.ts';
import { payloadFields } from '../../model/payloads.ts';
import { FlagReader, keyValues } from '../flags/values.ts';
import { UsageError, type Run, type SwarmdCommand } from '../command.ts';
import type { Register } from '../command-table.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { matchesFilter, matchesLabels, parseFilters } from '../flags/filters.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { findEach, listConfigs } from '../connection/lookup.ts';
import { columnsOf, printInspect, printLine, printList } from '../output/format.ts';
import { fileProblem } from '../../projects/files.ts';
import { withListFlags } from './service/list.ts';
import { humanDuration, labelsText, naturalCompare } from '../../presentation/format.ts';
import { runForEach, runWithApi } from '../connection/run.ts';

type Kind = 'secret' | 'config';

const columns = columnsOf('ID', 'Name', ['CREATED', 'CreatedAt'], ['UPDATED', 'UpdatedAt']);

/** The `secret` or `config` commands. */
export const registerSecret: Register = (program, run) => registerFileObjects(program, run, 'secret');
export const registerConfig: Register = (program, run) => registerFileObjects(program, run, 'config');

function registerFileObjects(program: SwarmdCommand, run: Run, kind: Kind): void {
  const what =
    kind === 'secret' ? 'manage confidential files of services' : 'manage configuration files of services';
  const parent = program.sub(kind, what);
  registerCreate(parent, run, kind);
  registerList(parent, run, kind);
  registerInspect(parent, run, kind);
  registerRemove(parent, run, kind);
}

/** Reads a file, or standard input for `-`. */
export async function readContent(cli: CliEnv, file: string, kind?: Kind): Promise<Uint8Array> {
  if (file === '-') return cli.readStdin();
  try {
    return readFileSync(resolve(cli.cwd, file));
  } catch (error) {
    const ofText = `; to pass text, use a pipe: printf %s TEXT | swarmd ${kind} create NAME -`;
    const isText = kind !== undefined && systemErrorCode(error) === 'ENOENT';
    throw new UsageError(`${fileProblem(file, error)}${isText ? ofText : ''}`, '', 1);
  }
}

function registerCreate(parent: SwarmdCommand, run: Run, kind: Kind): void {
  const { cli } = run;
  const command = parent
    .sub('create', `create a ${kind} from a file`)
    .argument('<name>', 'name')
    .argument('[file]', 'file, or "-" for standard input', '-')
    .list('-l, --label <name=value>', 'label')
    .value('--template-driver <driver>', 'golang: expand the content as a template for each task');
  if (kind === 'secret')
    command.refuses({ '-d, --driver <driver>': 'the managers store secrets; plugins are not supported' });
  withConnectionFlags(command).run(run, async (args, self) => {
    const content = await readContent(cli, args[1] ?? '-', kind);
    // Empty input is what a failed command before this one leaves.
    if (content.length === 0 && args[1] !== '/dev/null')
      throw new UsageError(`the ${kind} is empty; if that is intended, give /dev/null as the file`, '', 1);
    const limit = kind === 'secret' ? SECRET_BYTES_MAX : CONFIG_BYTES_MAX;
    if (content.length >= limit) {
      throw new UsageError(
        `the ${kind} has ${content.length} bytes; it must have fewer than ${limit}`,
        '',
        1,
      );
    }
    const data = Buffer.from(content).toString('base64');
    const flags = new FlagReader(self.opts());
    const templating = flags.oneOf('template-driver', ['golang']);
    const spec = {
      name: args[0] ?? '',
      labels: keyValues('label', flags.list('label')),
      ...payloadFields(data),
      ...(templating === undefined ? {} : { templating }),
    };
    return withApi(self, cli, async (api) => {
      const created = await api.call(`${kind}.create`, { spec });
      printLine(cli, created.id);
    });
  });
}

function list(api: ApiConnection, kind: Kind): Promise<readonly (Secret | Config)[]> {
  return kind === 'secret' ? api.call('secret.list', { stack: null }) : listConfigs(api, null);
}

function registerList(parent: SwarmdCommand, run: Run, kind: Kind): void {
  const command = withListFlags(parent.sub('ls', `list ${kind}s`).alias('list'));
  runWithApi(command, run, async (api, cli) => {
    const options = command.opts<{ filter: string[]; format?: string; quiet?: boolean }>();
    const filters = parseFilters(options.filter, ['id', 'label', 'name']);
    const now = cli.clock.nowMs();
    const ago = (at: number): string => `${humanDuration(now - at)} ago`;
    const rows = (await list(api, kind))
      .filter(
        ({ id, spec }) =>
          matchesFilter(filters, 'id', (value) => id.startsWith(value)) &&
          matchesFilter(filters, 'name', (value) => spec.name.startsWith(value)) &&
          matchesLabels(filters, 'label', spec.labels),
      )
      .sort((a, b) => naturalCompare(a.spec.name, b.spec.name))
      .map(({ id, spec, meta }) => ({
        ID: id,
        Name: spec.name,
        CreatedAt: ago(meta.createdAt),
        UpdatedAt: ago(meta.updatedAt),
        Labels: labelsText(spec.labels),
      }));
    printList(cli, rows, columns, options);
  });
}

function registerInspect(parent: SwarmdCommand, run: Run, kind: Kind): void {
  const command = parent
    .sub('inspect', `show details of ${kind}s`)
    .argument(`<${kind}...>`, 'names or ids')
    .value('-f, --format <format>', 'json or a template')
    .flag('--pretty', 'print in a human-readable format');
  runWithApi(command, run, async (api, cli, refs) => {
    const { format, pretty } = command.opts<{ format?: string; pretty?: boolean }>();
    const { found, exitCode } = await findEach(cli, refs, async (ref) => {
      const object = await api.call(`${kind}.inspect`, { ref });
      return kind === 'secret' ? withoutData(object as Secret) : object;
    });
    if (pretty === true) for (const object of found) cli.terminal.stdout.write(prettyFile(object, kind));
    else printInspect(cli, found, format);
    return exitCode;
  });
}

/** Strips a secret's data, even if the daemon sent it. */
function withoutData(secret: Secret): Secret {
  return { ...secret, spec: { ...secret.spec, data: '' } };
}

function prettyFile(object: Secret | Config, kind: Kind): string {
  const labels = Object.entries(object.spec.labels).map(([key, value]) => escapeValue(`${key}=${value}`));
  const head = [
    `ID:       ${object.id}`,
    `Name:     ${object.spec.name}`,
    ...(labels.length === 0 ? [] : [`Labels:   ${labels.join(', ')}`]),
    ...(object.spec.templating === undefined ? [] : [`Template: ${object.spec.templating}`]),
    `Created:  ${new Date(object.meta.createdAt).toISOString()}`,
    `Updated:  ${new Date(object.meta.updatedAt).toISOString()}`,
  ];
  const data =
    kind === 'config'
      ? `Data:\n${Buffer.from(object.spec.data, 'base64').toString('utf8').replaceAll('\r\n', '\n')}\n`
      : '';
  return `${head.join('\n')}\n${data}`;
}

function registerRemove(parent: SwarmdCommand, run: Run, kind: Kind): void {
  const command = parent
    .sub('rm', `remove ${kind}s`)
    .alias('remove')
    .argument(`<${kind}...>`, 'names or ids');
  runForEach(command, run, async (api, cli, ref) => {
    await api.call(`${kind}.remove`, { ref });
    printLine(cli, ref);
  });
}

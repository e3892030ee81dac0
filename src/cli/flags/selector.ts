/** The flags of selector services, and of the ports that services expose to them. */
import type { ServiceSpec } from '../../model/spec.ts';
import { parseExposedPort, parseSelectorLabels, parseSelectorPort } from '../../model/network/port-syntax.ts';
import type { ExposedPort, Selector } from '../../model/network/selector.ts';
import { type SwarmdCommand, UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';
import { compact } from '../../base/compact.ts';

const SOURCES = ['selector', 'external-name', 'external-address'];
const OPTIONS = ['port-map', 'port-map-add', 'port-map-rm', 'selector-ordinal', 'include-unready'];

export function addSelectorFlags(command: SwarmdCommand, update: boolean): void {
  const add = update ? '-add' : '';
  command
    .optionsGroup('Selector services:')
    .list('--selector <key=value>', 'run no task, and stand for the tasks with these container labels')
    .list(
      `--port-map${add} <ports>`,
      "a selector's port and the tasks' port or its name: 80:8080, 5432:pg, dns=53/udp",
    );
  if (update) command.list('--port-map-rm <port>', 'remove a port of the selector, by number or name');
  command
    .value('--selector-ordinal <ordinal>', 'select only the task with this ordinal; off for all')
    .flag('--include-unready', 'select tasks as soon as they have an address, ready or not')
    .value('--external-name <name>', 'run no task, and be an alias of this DNS name')
    .list('--external-address <ip>', 'run no task, and resolve to these addresses')
    .list(
      `--expose${add} <port>`,
      'a port for selectors: pg=5432; with ",ingress" they can publish or route to it',
    );
  if (update) command.list('--expose-rm <port>', 'remove an exposed port, by number or name');
}

/** Whether `service create` is to make a selector service. */
export function hasSelector(flags: FlagReader): boolean {
  return SOURCES.some((flag) => flags.has(flag));
}

/** Applies these flags of `service create` or `service update`. */
export function withSelectorFlags(flags: FlagReader, spec: ServiceSpec, isUpdate = false): ServiceSpec {
  if (hasSelector(flags) && spec.selector === undefined && isUpdate)
    throw new UsageError(
      `service ${spec.name} runs tasks and cannot become a selector service; create another one`,
    );
  const { exposed: before = [], ...endpoint } = spec.endpoint;
  const exposed = changedPorts(flags, 'expose', before, (flag, text) => unwrap(flag, parseExposedPort(text)));
  return {
    ...spec,
    endpoint: { ...endpoint, ...(exposed.length === 0 ? {} : { exposed }) },
    ...compact({ selector: selectorOf(flags, spec.selector) }),
  };
}

function selectorOf(flags: FlagReader, before: Selector | undefined): Selector | undefined {
  const source = hasSelector(flags) ? sourceOf(flags) : before;
  if (source === undefined) {
    const stray = OPTIONS.find((flag) => flags.has(flag));
    if (stray !== undefined) throw new UsageError(`--${stray} is for a service with --selector`);
    return undefined;
  }
  const { labels, externalName, addresses } = source;
  const kept = Object.keys(labels).length > 0 ? before : undefined;
  const isOff = flags.text('selector-ordinal') === 'off';
  return {
    labels,
    ports: changedPorts(flags, 'port-map', before?.ports ?? [], (flag, text) =>
      unwrap(flag, parseSelectorPort(text)),
    ),
    ...compact({
      ordinal: isOff ? undefined : (flags.count('selector-ordinal') ?? kept?.ordinal),
      includeUnready: (flags.bool('include-unready') ?? kept?.includeUnready) || undefined,
      externalName,
      addresses,
    }),
  };
}

function sourceOf(flags: FlagReader): Pick<Selector, 'labels' | 'externalName' | 'addresses'> {
  const labels = flags
    .list('selector')
    .flatMap((text) => Object.entries(unwrap('selector', parseSelectorLabels(text))));
  return {
    labels: Object.fromEntries(labels),
    ...compact({
      externalName: flags.text('external-name'),
      addresses: flags.has('external-address') ? flags.list('external-address') : undefined,
    }),
  };
}

/** An added port replaces the one with its name, or with its number and protocol. */
function changedPorts<Port extends ExposedPort>(
  flags: FlagReader,
  flag: string,
  before: readonly Port[],
  parse: (flag: string, text: string) => Port,
): Port[] {
  const isMeant = ({ name, port, protocol }: Port, text: string): boolean =>
    [name, String(port), `${port}/${protocol}`].includes(text);
  const removed = flags.list(`${flag}-rm`);
  const unknown = removed.find((text) => !before.some((port) => isMeant(port, text)));
  if (unknown !== undefined) throw new UsageError(`--${flag}-rm: the service has no port "${unknown}"`);
  const added = [flag, `${flag}-add`].flatMap((one) => flags.list(one).map((text) => parse(one, text)));
  const replaced = added.flatMap(({ name, port, protocol }) => [name ?? [], `${port}/${protocol}`].flat());
  // A port keeps its name unless it gets another.
  const named = added.map((port) => ({
    ...compact({ name: before.find((old) => isMeant(old, `${port.port}/${port.protocol}`))?.name }),
    ...port,
  }));
  return [
    ...before.filter((port) => ![...removed, ...replaced].some((text) => isMeant(port, text))),
    ...named,
  ];
}

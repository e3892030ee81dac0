/** Names that map ports, as selector services: named VIPs, and the Mesos-DNS names of apps with fixed host ports. */
import { defaultServiceSpec, defaultTaskSpec } from '../../../model/defaults.ts';
import { parseIpAddress } from '../../../model/network/ip-address.ts';
import type { Labels } from '../../../model/spec.ts';
import type { ExposedPort, SelectorPort } from '../../../model/network/selector.ts';
import type { Field } from '../field.ts';
import type { StackBuilder } from '../stack-builder.ts';
import { dnsNames, fittedKey } from './names.ts';
import type { Port } from './ports.ts';
import type { Workload } from './workload.ts';

interface Vip {
  readonly origin: Field;
  readonly aliases: readonly string[];
  /** By `80/tcp`. */
  readonly ports: Map<string, SelectorPort>;
}

/** What a workload needs to be selected. */
export interface Membership {
  readonly labels: Labels;
  readonly exposed: readonly ExposedPort[];
  /** The DNS names that stay with the workload itself. */
  readonly aliases: readonly string[];
}

function labelOf(key: string): string {
  return `marathon.${key}`;
}

/** The selector services of a stack. Several apps may be behind one VIP, each at a port of its own. */
export class Vips {
  readonly #byKey = new Map<string, Vip>();

  join({ definition, key: own, ports, networking }: Workload): Membership {
    const labels: Record<string, string> = {};
    const exposed = new Map<string, ExposedPort>();
    const add = (key: string, aliases: readonly string[], number: number, port: Port): void => {
      const vip = this.#byKey.getOrInsert(key, { origin: port.field, aliases, ports: new Map() });
      labels[labelOf(key)] = 'true';
      for (const protocol of port.protocols) {
        const name = `${key.slice(0, 40).replace(/[._]/g, '-')}-${number}-${protocol}`;
        vip.ports.set(`${number}/${protocol}`, { protocol, port: number, target: name });
        exposed.set(name, { name, protocol, port: port.target });
      }
    };
    for (const port of ports)
      for (const { name, number } of readVips(port))
        add(`${name}_vip`, [`${name}.marathon.l4lb.thisdcos.directory`], number, port);
    const names = dnsNames(definition.id);
    const isMapped =
      networking.mode === 'container/bridge' &&
      ports.some((one) => one.hostPort && one.hostPort !== one.target);
    if (isMapped) {
      // Host ports come last, because they are what these names promise.
      for (const port of ports)
        if (port.listensAt !== 0) add(`${own}_host`, names.host, port.listensAt, port);
      for (const port of ports) if (port.hostPort) add(`${own}_host`, names.host, port.hostPort, port);
    }
    return {
      labels,
      exposed: [...exposed.values()],
      aliases: [...(isMapped ? [] : names.host), ...names.container],
    };
  }

  addServices(stack: StackBuilder): void {
    for (const [key, { origin, aliases, ports }] of this.#byKey) {
      const own = fittedKey(key, stack);
      const spec = {
        ...defaultServiceSpec,
        name: stack.fullName(own),
        mode: { kind: 'replicated' as const, replicas: 0 },
        task: {
          ...defaultTaskSpec,
          networks: [{ target: stack.network(origin), aliases: [...aliases, own] }],
        },
        selector: { labels: { [labelOf(key)]: 'true' }, ports: [...ports.values()] },
      };
      origin.report.attempt(() => stack.service(spec, origin));
    }
  }
}

/** `VIP_0: /shop/db:5432` has the name `shopdb`. */
function readVips({ labels }: Port): { readonly name: string; readonly number: number }[] {
  return (labels?.entries() ?? []).flatMap(([key, label]) => {
    if (!/^vip/i.test(key)) {
      label.notApplicable("it is for programs that read Mesos's state");
      return [];
    }
    const [, address = '', digits] = /^(.+):(\d{1,5})$/.exec(label.text()) ?? [];
    const [name, number] = [address.replaceAll('/', '').toLowerCase(), Number(digits)];
    if (parseIpAddress(address.replace(/^\[|\]$/g, '')) !== null) {
      label.ignore('swarmd chooses virtual IPs itself; use a named VIP such as /db:5432');
      return [];
    }
    if (!/^[a-z\d](?:[\w.-]*[a-z\d])?$/.test(name) || number < 1 || number > 65_535)
      throw label.error(`invalid VIP '${label.text()}': write a name and a port, such as /db:5432`);
    return [{ name, number }];
  });
}

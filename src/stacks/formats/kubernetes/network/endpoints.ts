/** Reads the Endpoints and EndpointSlices that give a Service without selector its addresses. */
import { parseIpAddress } from '../../../../model/network/ip-address.ts';
import type { SelectorPort } from '../../../../model/network/selector.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import { passOverAnnotations } from '../annotations.ts';

export function serviceNameOf({ kind, name, labels }: Manifest): string {
  return kind === 'Endpoints' ? name : (labels['kubernetes.io/service-name'] ?? '');
}

/** The addresses that are ready. */
export function readAddresses(
  objects: readonly Manifest[],
  ports: readonly SelectorPort[],
  isHeadless: boolean,
): string[] {
  const addresses = new Set<string>();
  for (const manifest of objects) {
    passOverAnnotations(manifest);
    const { kind, field } = manifest;
    for (const group of kind === 'Endpoints' ? field.list('subsets') : [field]) {
      for (const address of kind === 'Endpoints' ? ofSubset(group) : ofSlice(group)) {
        if (parseIpAddress(address.text()) === null) throw address.error('must be an IP address');
        addresses.add(address.text());
      }
      for (const entry of group.list('ports')) {
        const [name = '', number] = [entry.get('name')?.text(), entry.get('port')?.integer(1, 65_535)];
        const called = ports.find((port) => (port.name ?? '') === name)?.port ?? number;
        entry.accept();
        if (!isHeadless && number !== undefined && called !== number)
          entry.warn(
            `the Service's name resolves to these addresses, so clients must use port ${number}, not ${called}`,
          );
      }
    }
  }
  return [...addresses];
}

function ofSubset(subset: Field): Field[] {
  subset.get('notReadyAddresses')?.accept();
  return subset.list('addresses').map((entry) => {
    passOverOrigin(entry);
    return entry.required('ip');
  });
}

function ofSlice(slice: Field): Field[] {
  slice.get('addressType')?.choiceIfSet(['IPv4', 'IPv6']);
  return slice.list('endpoints').flatMap((entry) => {
    passOverOrigin(entry);
    entry.get('conditions')?.accept();
    const addresses = entry.list('addresses');
    return entry.get('conditions', 'ready')?.boolean() === false ? [] : addresses;
  });
}

function passOverOrigin(entry: Field): void {
  for (const key of ['nodeName', 'zone', 'targetRef', 'hints']) entry.get(key)?.accept();
  entry.get('hostname')?.ignore('the addresses have no names of their own');
}

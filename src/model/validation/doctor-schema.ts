/** Validates what nodes return to `swarmd doctor`. Fields that a newer version adds are ignored. */
import * as z from 'zod';
import { SwarmdError } from '../../base/errors.ts';
import type {
  Check,
  ConnectionProbe,
  Firewall,
  NodeExamination,
  OverlayProbe,
  VxlanMeasurement,
} from '../doctor.ts';
import { integer, list, openObject, parse, record, text } from './schema.ts';
import { PORT_MAX } from '../network/port-syntax.ts';

function throwing<T>(schema: z.ZodType<T>): (value: unknown) => T {
  return (value) => {
    const result = parse(schema, value);
    if (result.ok) return result.value;
    throw new SwarmdError('CORRUPT', `invalid response: ${result.reason}`);
  };
}

const firewalls = record(
  openObject<Firewall>({
    tool: z.enum(['ufw', 'firewalld', 'iptables', 'iptables-legacy', 'nftables']),
    chain: list(text),
    isIpv6: z.literal(true).optional(),
  }),
);

/** Throws CORRUPT. */
export const readExamination: (value: unknown) => NodeExamination = throwing(
  openObject<NodeExamination>({
    hostname: text,
    checks: list(
      openObject<Check>({
        id: text,
        status: z.enum(['ok', 'skipped', 'warning', 'fault']),
        message: text,
        remedy: text,
      }),
    ),
    firewalls: firewalls.nullable(),
    device: text,
    connections: list(
      openObject<ConnectionProbe>({
        nodeId: text,
        purpose: z.enum(['cluster', 'consensus']),
        host: text,
        port: integer(0, PORT_MAX),
        outcome: z.enum(['connected', 'unreachable', 'rejected']),
        isPortOpen: z.literal(true).optional(),
        error: text,
      }),
    ),
    overlay: list(
      openObject<OverlayProbe>({
        nodeId: text,
        address: text,
        encrypted: z.boolean(),
        replied: z.boolean(),
        isTunnelled: z.boolean().optional(),
        obstacle: text.optional(),
      }),
    ),
  }),
);

/** Throws CORRUPT. */
export const readVxlanMeasurement: (value: unknown) => VxlanMeasurement = throwing(
  openObject<VxlanMeasurement>({ mtu: integer(0), received: record(integer(0)) }),
);

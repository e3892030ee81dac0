/** The schemas of the settings in `model/workload/`. */
import * as z from 'zod';
import type { NetworkPolicy, PolicyPeer, PolicyPort, PolicyRule } from '../../network/network-policy.ts';
import type { ExposedPort, Selector, SelectorPort } from '../../network/selector.ts';
import type { ReplicaLimit, SpreadLimit } from '../../placement/spread.ts';
import type { Taint, Toleration } from '../../placement/taints.ts';
import { integer, list, nonEmptyText, object, portNumber as port, record, text } from '../schema.ts';

const protocol = z.enum(['tcp', 'udp', 'sctp']).default('tcp');

export const selectorSchema = object<Selector>({
  labels: record(text).default({}),
  ordinal: integer(0).optional(),
  ports: list(
    object<SelectorPort>({
      name: nonEmptyText.optional(),
      protocol,
      port,
      target: z.union([port, nonEmptyText]),
    }),
  ).default([]),
  includeUnready: z.boolean().optional(),
  externalName: nonEmptyText.optional(),
  addresses: list(nonEmptyText).optional(),
});

export const exposedPortSchema = object<ExposedPort>({
  name: nonEmptyText.optional(),
  protocol,
  port,
  ingress: z.boolean().optional(),
});

const policyRule = object<PolicyRule>({
  peers: list(
    object<PolicyPeer>({
      service: nonEmptyText.optional(),
      cidr: nonEmptyText.optional(),
      except: list(nonEmptyText).optional(),
    }),
  ).optional(),
  ports: list(object<PolicyPort>({ protocol, port: port.optional(), endPort: port.optional() })).optional(),
});

export const networkPolicySchema = object<NetworkPolicy>({
  ingress: list(policyRule).optional(),
  egress: list(policyRule).optional(),
  optional: z.boolean().optional(),
});

const effect = z.enum(['no-schedule', 'prefer-no-schedule', 'no-execute']);

export const taintSchema = object<Taint>({
  key: nonEmptyText,
  value: text.default(''),
  effect: effect.default('no-schedule'),
});

export const tolerationSchema = object<Toleration>({
  key: nonEmptyText.optional(),
  value: text.optional(),
  effect: effect.optional(),
  exclusive: z.boolean().optional(),
});

export const spreadLimitSchema = object<SpreadLimit>({
  key: nonEmptyText,
  maxSkew: integer(1).default(1),
  minDomains: integer(1).optional(),
  ignoreEmpty: z.boolean().optional(),
});

export const replicaLimitSchema = object<ReplicaLimit>({ key: nonEmptyText, max: integer(1) });

/** The parameters of the methods that manage backup targets. The methods validate the values. */
import * as z from 'zod';
import { retentionSchema } from '../workload/volume-policies.ts';
import { once } from './parameters.ts';

const optional = (about: string): z.ZodType<string | undefined> => z.string().describe(about).optional();
const name = z.string().describe('The name of the backup target.');
const settings = {
  name,
  credentials: optional('A secret with KEY=VALUE lines, which are copied.'),
  clusterSchedule: optional('When the cluster is saved, as a cron expression in UTC; empty for never.'),
  default: z.boolean().describe('Whether it backs up all data that has no policy of its own.').optional(),
  schedule: optional('When the default target does so, as a cron expression in UTC.'),
  keep: retentionSchema.describe('How many of those backups stay.').optional(),
};

const texts = z.record(z.string(), z.string());
export const recoveryParameters = {
  source: z
    .strictObject({ url: z.string(), key: z.string(), credentials: texts, untilMs: z.number().optional() })
    .describe('The target. States that were saved after `untilMs` are ignored.'),
  labels: texts.describe("The node's labels; absent for those that the daemon was started with.").optional(),
};

export const backupTargetShapes = {
  'backup-target.create': {
    summary:
      'Creates a backup target, if the leader reaches it and the key fits what is there. Earlier backups there are listed.',
    parameters: {
      ...settings,
      url: z.string().describe('`s3:ENDPOINT/BUCKET`, `sftp:USER@HOST:/PATH` or an absolute directory.'),
      key: optional('The key that encrypts its backups; absent for a new one.'),
    },
  },
  'backup-target.update': {
    summary: 'Changes the given settings. A new address and new credentials are tried first.',
    parameters: { ...settings, url: optional('The address at which its files are now.') },
  },
  'backup-target.save': {
    summary: "Saves the cluster's state and images now, and verifies their repository.",
    parameters: {
      name,
      newRepository: z.boolean().exactOptional().describe('Creates the repository if it is gone.'),
    },
  },
  'backup-target.flush': {
    summary: 'Waits until the saved states of the cluster name every backup of a volume, or warns.',
    parameters: {},
  },
  'backup-target.list': {
    summary: 'Lists backup targets. Only admins get more than names, conditions and the default policy.',
    parameters: {},
  },
  'backup-target.inspect': { summary: 'Returns a backup target without its secrets.', parameters: { name } },
  'backup-target.key': {
    summary: "Returns a target's key, or the repositories and passwords of one volume.",
    parameters: { name, volume: optional('The name of a volume.') },
  },
  'backup-target.remove': {
    summary: 'Removes a backup target and its key. Its files stay.',
    parameters: {
      name,
      force: z.boolean().describe('Also if it has backups, which the cluster forgets.').optional(),
      once,
    },
  },
};

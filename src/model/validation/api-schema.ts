/**
 * Every method of swarmd's own API, with its summary, parameters and result. methods/ has a file for each area. This one
 * table validates calls and generates the OpenAPI document; the compiler checks it against the contracts in model/api/.
 *
 * Parameters are checked one level deep. Each method validates its own specs and list items.
 */
import { buildShapes } from './methods/builds.ts';
import { clusterShapes } from './methods/cluster.ts';
import { eventShapes } from './methods/events.ts';
import { joinTokenShapes } from './join-token.ts';
import { identityShapes } from './identity-schema.ts';
import { fileShapes } from './methods/files.ts';
import { imageShapes } from './methods/images.ts';
import { networkShapes } from './methods/networks.ts';
import { serviceShapes } from './methods/services.ts';
import type { MethodShapes } from './methods/shape.ts';
import { sourceShapes } from './methods/sources.ts';
import { stackShapes } from './methods/stacks.ts';
import { oidcShapes } from './methods/oidc.ts';
import { sampleShapes } from './methods/samples.ts';
import { frameworkShapes } from './methods/frameworks.ts';
import { kubernetesShapes } from './methods/kubernetes.ts';
import { quotaShapes } from './methods/quota.ts';
import { resourceShapes } from './methods/resources.ts';
import { certificateShapes } from './methods/certificate.ts';
import { backupTargetShapes } from './methods/backup-target.ts';
import { webhookShapes } from './methods/webhook.ts';
import { grantShapes } from './methods/grant.ts';
import { pastShapes } from './methods/past.ts';
import { summaryShapes } from './methods/summary.ts';
import { auditShapes } from './audit.ts';

export const methodShapes: Required<MethodShapes> = {
  ...clusterShapes,
  ...serviceShapes,
  ...stackShapes,
  ...sourceShapes,
  ...networkShapes,
  ...imageShapes,
  ...fileShapes,
  ...joinTokenShapes,
  ...oidcShapes,
  ...identityShapes,
  ...kubernetesShapes,
  ...quotaShapes,
  ...frameworkShapes,
  ...eventShapes,
  ...sampleShapes,
  ...webhookShapes,
  ...backupTargetShapes,
  ...certificateShapes,
  ...pastShapes,
  ...summaryShapes,
  ...grantShapes,
  ...resourceShapes,
  ...auditShapes,
  ...buildShapes,
};

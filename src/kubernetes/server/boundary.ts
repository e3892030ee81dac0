/**
 * What swarmd does not have, and how a client learns that. kubectl and helm send nothing for a kind that discovery
 * omits, so the kinds here are listed: there are none of them, and creating one fails with the reason. Kinds that charts
 * render only if they are listed, such as admission policies and those of operators, stay out.
 */

export const NO_CUSTOM_RESOURCES = 'swarmd has no custom resources, and so runs no operators';
const NO_WEBHOOKS =
  "swarmd calls no admission webhooks; turn off the chart's webhook, or leave this object out";

/** Why there are no objects of a kind of `absentResources`. */
export const absentKinds: Readonly<Record<string, string>> = {
  CustomResourceDefinition: `${NO_CUSTOM_RESOURCES}; if the application works without them, leave this object out (helm: --skip-crds)`,
  MutatingWebhookConfiguration: NO_WEBHOOKS,
  ValidatingWebhookConfiguration: NO_WEBHOOKS,
  APIService: 'swarmd has no aggregated APIs, and serves the metrics of nodes and pods itself',
};

/** Why a subresource of Kubernetes' is not served. */
export const absentSubresources: Readonly<Record<string, string>> = {
  token:
    'swarmd issues no tokens for service accounts, and pods have no access to the API; "swarmd kubeconfig" issues a credential',
  ephemeralcontainers: 'swarmd has no ephemeral containers; use "kubectl exec"',
  resize: "swarmd does not resize a running pod; change its workload's template",
  proxy: 'swarmd does not proxy requests; use "kubectl port-forward"',
  binding: 'only swarmd schedules pods; use nodeName or nodeSelector',
  status: 'swarmd derives the status, and it cannot be written',
  finalize: 'swarmd does not wait for finalizers',
};

/** What to do instead of changing an object that follows from the state. */
export const derivedAdvice: Readonly<Record<string, string>> = {
  Event: 'only swarmd records events; "swarmd events" lists them',
  Pod: 'change its workload, or delete the pod to have it replaced',
  Service: 'it lists the managers that serve this API',
  ReplicaSet: 'change its Deployment, or use "kubectl rollout undo"',
  ControllerRevision: 'change its workload, or use "kubectl rollout undo"',
  PersistentVolumeClaim:
    'its data is a volume, which "swarmd volume ls" lists and "swarmd volume rm" removes',
  PersistentVolume: 'it is a volume, which "swarmd volume ls" lists and "swarmd volume rm" removes',
};

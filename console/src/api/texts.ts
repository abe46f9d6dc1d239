/** Objects as YAML. The page converts no values: the gateway's module `editing` gets the texts. All functions throw ApiError. */

import { type ResourceType, pathOf } from "./discovery";
import { request } from "./session";

const PREFIX = "/console/text";

export interface ObjectText {
  text: string;
  /** The resourceVersion of the object. */
  version: string;
}

export interface Saved extends ObjectText {
  /** The parts of the text that the cluster has not stored as the user wrote them. */
  notes: string[];
  isChanged: boolean;
}

/** A field that the user and another client have changed, with both values as YAML. The text of a missing value is empty. */
export interface Conflict {
  field: string;
  edited: string;
  latest: string;
}

export const fetchText = (path: string): Promise<ObjectText> => request(`${PREFIX}${path}`);

interface Edit {
  original: string;
  edited: string;
  /** The conflicts in which the user's values win. */
  accepted: Conflict[];
}

/** Saves nothing if it returns conflicts. */
export function saveText(type: ResourceType, path: string, edit: Edit): Promise<Saved | { conflicts: Conflict[] }> {
  const body = JSON.stringify({ ...edit, hasStatus: type.subresources.includes("status") });
  return request(`${PREFIX}${path}`, { method: "PUT", body });
}

interface Created {
  name: string;
  /** The parts of the text that the cluster has not stored. */
  notes: string[];
}

/** `item` is the index of the object, if the text is a list. */
export function createFromText(type: ResourceType, namespace: string, text: string, item?: number): Promise<Created> {
  const path = `${PREFIX}${pathOf(type, namespace)}${item === undefined ? "" : `?item=${item}`}`;
  return request(path, { method: "POST", body: text, contentType: "application/yaml" });
}

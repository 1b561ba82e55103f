apiVersion: v2
name: waybill
description: A relay that delivers the events of a transactional outbox
version: 0.5.0
appVersion: 0.5.0

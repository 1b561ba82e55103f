apiVersion: v2
name: waybill
description: A relay that delivers the events of a transactional outbox
version: 0.6.0
appVersion: 0.6.0
